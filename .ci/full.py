#!/usr/bin/env python3
"""Runs every check there is, for hours (`just full`). Can be interrupted: the next call resumes where it stopped, as long as
the sources are the same. Writes the results to docs/internals/verification.md.

    full.py              run the checks that have not passed yet
    full.py PART...      run these parts only, again if they have passed
    full.py list         print the parts

SEAWALL_BINARY names another build of the same sources, such as a release build, whose campaigns take less time.
"""

import datetime, json, os, re, subprocess, sys, time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent / "mutation"))
import planted  # noqa: E402

ROOT = planted.ROOT
DOCUMENT = ROOT / "docs/internals/verification.md"
BEGIN, END = "<!-- begin: just full -->", "<!-- end: just full -->"
PROGRAM = os.environ.get("SEAWALL_BINARY", "target/proof/seawall")
SEAWALL = f"{PROGRAM} --log off"
FAST = "" if "SEAWALL_BINARY" in os.environ else "cargo build --release && SEAWALL_BINARY=target/release/seawall"


def campaign(name, seeds, options, finds=r"\d+ seeds on .* failed"):
    """A campaign keeps its runs in a file and resumes with the next seed."""
    return name, f"{SEAWALL} sim run --seeds 0..{seeds} {options} --resume KEPT/{name.replace(' ', '-')}.jsonl", finds


# Name, command, and the lines of its output that are kept as the result.
PARTS = [
    ("format and lints", "cargo fmt --check && cargo clippy --profile proof --all-targets -- -D warnings", None),
    ("unit, property and scenario tests", "cargo test --profile proof -- --test-threads 4", r"test result: .*?(\d+ passed); \d+ failed"),
    ("long tests", "cargo test --profile proof --test proptests -- --ignored --skip larger_bounds --skip mounted", r"test result: .*?(\d+ passed); \d+ failed"),
    ("threads", "SEAWALL_INTERLEAVINGS=100 cargo test --profile proof --lib", r"test result: .*?(\d+ passed); \d+ failed"),
    ("planted bugs", ".ci/mutation/planted.py build && .ci/mutation/planted.py hunt", r"\d+ of \d+ planted bugs caught"),
    ("program", "cargo build --profile proof", None),
    campaign("twice on standalone", 300, "--topology standalone --twice"),
    campaign("twice on cluster", 300, "--topology cluster --twice"),
    campaign("twice on swarm", 300, "--topology swarm --twice"),
    campaign("swarms", 1000, "--topology swarm"),
    # One seed in five has this workload, and one in 267 all four others.
    campaign("swarms with features", 5200, "--topology swarm --with features=true"),
    campaign("swarms with the other workloads", 280_000, "--topology swarm --with keys=true --with tables=true --with transfers=true --with guests=true"),
    campaign("swarms with Kafka", 5200, "--topology swarm --with kafka=true"),
    campaign("wrong clocks", 200, "--topology swarm --profile clock"),
    campaign("mixed versions", 200, "--topology swarm --versions mixed"),
    ("crash states", f"{SEAWALL} sim crash-states", r"PASSED .*"),
    ("fuzz targets", ".ci/fuzz/run 2h", r"^\d+ targets, .*"),
    ("speed of the simulator", f"{SEAWALL} sim speed --check", r"polls of tasks per virtual second: .*"),
    ("chaos on real processes", f"{SEAWALL} chaos --nodes 3 --for 10m", r"publishes: \d+ committed.*|faults: \d+"),
    ("fault drills", f".ci/clients/prepare && {FAST} target/venv/bin/python .ci/clients/drills.py --format-level 6 --format-level 7", r"drills: ok, (.*)"),
    ("real clients", ".ci/clients/run 50 3", None),
    ("Java client", ".ci/clients/prepare && target/venv/bin/python .ci/clients/java_features.py long", r"\d+ tests with .* passed"),
    ("features by client", "target/venv/bin/python .ci/clients/feature_table.py", r"ok, (.*)"),
    ("full disks and metadata", ".ci/clients/prepare && target/venv/bin/python .ci/clients/full_stores.py long", r"full stores: ok"),
    ("operations guides", ".ci/clients/prepare && target/venv/bin/python .ci/clients/guides.py && target/venv/bin/python .ci/clients/guides.py --careless && target/venv/bin/python .ci/clients/old_backup.py", r"guides: ok|old backup: ok"),
    ("page in a browser", ".ci/clients/browser", None),
    ("admin commands", ".ci/clients/long/run admin_commands", r"\d+ commands$"),
    ("explanations", ".ci/clients/long/run why", None),
    ("order of keys", ".ci/clients/long/run keys", r"ok, (.*)"),
    ("delayed messages", ".ci/clients/long/run delays", r"ok, (.*)"),
    ("compaction", f"{FAST} .ci/clients/long/run compaction", r"ok, (.*)"),
    ("transactions on three nodes", ".ci/clients/long/run transactions", r"\d+ messages copied .*"),
    ("a million topics", f"{FAST} .ci/clients/long/run topics", r"\d+ topics in .*"),
    ("Kafka's clients", ".ci/clients/prepare && target/venv/bin/python .ci/clients/kafka_matrix.py long", r"ok, (.*)"),
    ("malformed Kafka requests", ".ci/clients/prepare && target/venv/bin/python .ci/clients/kafka_malformed.py long", r"ok, (.*)"),
    ("tests of franz-go", ".ci/clients/long/run kafka_franz", r"franz-go: ok, (.*)"),
    ("Kafka's tools with kills", ".ci/clients/long/run kafka_tools", r"ok, (.*)"),
    ("Kafka's administration", ".ci/clients/long/run kafka_admin", r"ok, (.*)"),
    ("Kafka Streams", ".ci/clients/long/run kafka_streams", r"ok, (.*)"),
    ("Kafka Connect", ".ci/clients/long/run kafka_connect", r"ok, (.*)"),
    ("rebalances", f"{FAST} .ci/clients/long/run kafka_rebalance", r"ok, (.*)"),
]
# Hours; only on request.
OPTIONAL = [("mutation testing", "just mutation", r"^\d+ mutants.*")]


def run(name, command, finds, kept):
    """Runs a part, with its output in a file. Returns its result, or None if it failed."""
    log = kept / (re.sub(r"\W+", "-", name) + ".log")
    environment = dict(os.environ, SEAWALL_BINARY=PROGRAM, SEAWALL_PLANTED_BINARY="target/proof/planted")
    environment.pop("RUSTFLAGS", None)  # would replace --cfg madsim
    with log.open("w") as out:
        done = subprocess.run(["bash", "-o", "pipefail", "-c", command.replace("KEPT", str(kept))], cwd=ROOT, env=environment,
                              stdout=out, stderr=subprocess.STDOUT)
    text = log.read_text(errors="replace")
    if done.returncode:
        print("\n".join(text.splitlines()[-40:]), f"\nFAILED {name}: {log}", flush=True)
        return None
    found = re.findall(finds, text, re.M) if finds else []
    return ", ".join(found[-3:]) or "passed"


def record(passed, commit):
    """Writes the table of results between the two marks of the document."""
    lines = [BEGIN, "", f"Commit {commit}, {datetime.date.today()}, {os.cpu_count()} cores.", "",
             "| part | result | minutes |", "| --- | --- | --- |"]
    for name, *_ in PARTS + OPTIONAL:
        if name in passed:
            lines.append(f"| {name} | {passed[name]['result']} | {passed[name]['seconds'] / 60:.0f} |")
    missing = [name for name, *_ in PARTS if name not in passed]
    lines += ["", f"Not run, or failed: {', '.join(missing)}." if missing else "All parts passed.", "", END]
    text = DOCUMENT.read_text()
    before, after = text.split(BEGIN)[0], text.split(END)[1]
    DOCUMENT.write_text(before + "\n".join(lines) + after)


def main(*wanted):
    parts = {name: part for name, *part in PARTS + OPTIONAL}
    if wanted == ("list",):
        return print("\n".join(parts))
    if unknown := [name for name in wanted if name not in parts]:
        sys.exit(f"no part is called {unknown[0]!r}; `full.py list` prints them")
    sources = planted.hash_of(planted.hash_of_sources(), planted.rows())
    kept = planted.TARGET / "full" / sources
    kept.mkdir(parents=True, exist_ok=True)
    state = kept / "passed.json"
    read = lambda: json.loads(state.read_text()) if state.exists() else {}
    passed = read()
    git = lambda *words: subprocess.check_output(["git", *words], cwd=ROOT, text=True).strip()
    commit = git("rev-parse", "--short", "HEAD") + (" with changes" if git("status", "--porcelain", "-uno") else "")
    failed = []
    for name in wanted or [name for name, *_ in PARTS if name not in passed]:
        print(f"== {name} ({time.strftime('%T')})", flush=True)
        began = time.monotonic()
        result = run(name, *parts[name], kept)
        passed = read()  # another call may have run other parts meanwhile
        if result is None:
            failed.append(name)
            passed.pop(name, None)
        else:
            passed[name] = {"result": result, "seconds": round(time.monotonic() - began)}
            print(f"   {result}", flush=True)
        state.write_text(json.dumps(passed, indent=1))
        record(passed, commit)
    print(f"FAILED: {', '.join(failed)}" if failed else "all passed")
    sys.exit(bool(failed))


if __name__ == "__main__":
    main(*sys.argv[1:])
