# What a change must pass: format, lints, a sample of every kind of test.
check: lint test

# Format and lints.
lint:
    cargo fmt --check
    cargo clippy --profile proof --all-targets -- -D warnings

# Everything the README's test command runs: unit, property, simulation and real-client tests.
test:
    bash .ci/test

# One simulated run, told at length: `just sim 42` (topology: standalone, cluster or swarm).
sim SEED TOPOLOGY="cluster":
    cargo run --release -- sim run --seeds {{SEED}} --topology {{TOPOLOGY}}

# Many seeds on every topology: `just swarm 0..300`.
swarm SEEDS="0..300":
    cargo build --release
    target/release/seawall sim run --seeds {{SEEDS}} --topology standalone
    target/release/seawall sim run --seeds {{SEEDS}} --topology cluster
    target/release/seawall sim run --seeds {{SEEDS}} --topology swarm

# Seeds for a while, every kind of fault close together: `just storm 10m swarm`.
storm TIME="10m" TOPOLOGY="swarm":
    cargo build --release
    target/release/seawall sim run --for {{TIME}} --topology {{TOPOLOGY}} --profile storm

# A long campaign that can be interrupted, and goes on where it was: `just campaign 0..10000`.
campaign SEEDS="0..10000" FILE="target/campaign.jsonl":
    cargo build --release
    target/release/seawall --log off sim run --seeds {{SEEDS}} --topology swarm --resume {{FILE}} --coverage

# The same, half of it leaning towards what few have reached.
lean TIME="10m":
    cargo build --release
    target/release/seawall --log off sim run --for {{TIME}} --topology swarm --lean --coverage

# How long healed clusters take, for each kind of fault, against the baseline.
liveness SEEDS="0..200":
    cargo build --release
    target/release/seawall --log off sim liveness --seeds {{SEEDS}}

# Make what they take now the baseline.
liveness-record SEEDS="0..200":
    cargo build --release
    target/release/seawall --log off sim liveness --seeds {{SEEDS}} --record src/simulator/liveness_baseline.json

# What wrong clocks cost, by kind and size.
clocks SEEDS="0..40":
    cargo build --release
    target/release/seawall --log off sim clocks --seeds {{SEEDS}}

# How fast the simulator is.
speed:
    cargo build --release
    target/release/seawall --log off sim speed --check

# Seeds with nodes of different versions, upgraded and taken back on the way: `just mixed 0..300`.
mixed SEEDS="0..300" TOPOLOGY="swarm":
    cargo build --release
    target/release/seawall sim run --seeds {{SEEDS}} --topology {{TOPOLOGY}} --versions mixed

# Replay a seed with its events: `just replay 42`.
replay SEED TOPOLOGY="cluster":
    cargo run --release -- sim replay {{SEED}} --topology {{TOPOLOGY}}

# A seed as a page for the browser, what happened and what led to it: `just page 42 swarm`.
page SEED TOPOLOGY="cluster":
    cargo run --release -- sim replay {{SEED}} --topology {{TOPOLOGY}} --report seed-{{SEED}}.html

# What a failed seed needs to fail, as a test: `just shrink 42 swarm 5m`.
shrink SEED TOPOLOGY="cluster" BUDGET="1m":
    cargo run --release -- sim shrink {{SEED}} --topology {{TOPOLOGY}} --budget {{BUDGET}}

# Plant each known bug in a copy of the sources and see it caught; `just planted S8 L-early` for some.
planted *NAMES:
    .ci/mutation/planted.py build
    .ci/mutation/planted.py hunt {{NAMES}}

# Every check there is, for hours. Interrupt it at any time: the next call resumes.
full *PARTS:
    .ci/full.py {{PARTS}}

# Needs `cargo install cargo-mutants --version 27.1.0 --locked` and python3; `just mutation 1/1 recovery` for some files.
# Change what must not be wrong in two thousand places, one at a time; does a test notice? A tenth: `just mutation 1/10`.
mutation SHARD="1/1" PATTERN="":
    .ci/mutation/run.py build
    .ci/mutation/run.py measure
    .ci/mutation/run.py test {{SHARD}} "{{PATTERN}}"
    .ci/mutation/run.py table

# Stories told step by step, one for each turn of a protocol: `just scenarios fencing` for some of them.
scenarios FILTER="":
    cargo test --profile proof --test sim-tests {{FILTER}}

# The same clients and checks against real processes on this machine, killed, stopped and cut off: `just chaos 10m`.
chaos TIME="10m":
    cargo run --release -- chaos --nodes 3 --for {{TIME}}

# Take one of three nodes away while unmodified clients use them, and print a table: `just drills sigterm partition`.
drills *OPTIONS:
    cargo build --release
    .ci/clients/prepare
    target/venv/bin/python .ci/clients/drills.py {{OPTIONS}}

# Start from every state that a power loss may leave, within a bound: `just crash-states --subject bookie`.
crash-states *OPTIONS:
    cargo run --release -- sim crash-states {{OPTIONS}}

# The simulated disk and network against this machine's, with so many cases each; mounting needs root.
fidelity CASES="1000":
    SEAWALL_FIDELITY_CASES={{CASES}} cargo test --profile proof --test proptests fidelity:: -- --include-ignored --nocapture

# Fuzz every parser that peers reach before they log in, for so long altogether: `just fuzz 10m http_port`.
fuzz TIME="2h" *TARGETS:
    .ci/fuzz/run {{TIME}} {{TARGETS}}

# Measure against the floor in the same run.
bench:
    cargo run --release -- bench

# The API documentation, broken links are errors.
docs:
    RUSTDOCFLAGS="-D warnings --cfg madsim" cargo doc --no-deps

# Static binary, Debian package, container image and Helm chart in `target/package/dist`, installed and tried. Needs Debian and root.
package:
    .ci/package/tools
    .ci/package/build
    .ci/package/assemble
    target/package/tools/bin/python .ci/package/check.py

# Build the packages of this commit again in another folder; they must be equal.
reproduce:
    .ci/package/reproduce
