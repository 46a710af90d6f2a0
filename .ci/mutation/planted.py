#!/usr/bin/env python3
"""Checks that tests and simulator catch the planted bugs (docs/internals/planted_bugs.md).

    planted.py build              write the copy with all bugs and build it
    planted.py program            the same without the unit tests
    planted.py test [KINDS...]    run the unit, scenario and property tests with no bug awake
    planted.py hunt [NAMES...]    hunt these bugs, or all; results of earlier hunts in the same sources are kept
    planted.py sample COUNT KEY   hunt so many bugs of each kind, chosen by KEY
    planted.py table              print the results of the last hunts
    planted.py score              count the first 183 bugs whose rows say that seeds alone catch them
"""

import concurrent.futures, hashlib, json, os, random, re, signal, subprocess, sys, time, tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
WORK = TARGET / "planted"
COPY, BINARIES, RESULTS = WORK / "copy", WORK / "binaries.json", WORK / "results.jsonl"
TOOL = WORK / "switch/debug/switch"
# Unit tests do little work, and optimizing the library a second time would take a quarter of the build.
UNOPTIMIZED = ["--config", "profile.proof.package.seawall.opt-level=0"]
KINDS = {"unit": "unit", "property": "proptests", "scenario": "sim-tests", "also": "sim-tests", "simulator": "planted"}
JOBS = int(os.environ.get("SEAWALL_JOBS", os.cpu_count()))
SECONDS_MAX = 600  # of processor time for one run of tests: a bug may make them endless
ALL_TESTS = "all tests pass with no bug awake"
SCORE_SEEDS = 300
# What a row may name in place of a topology.
CAMPAIGNS = {"kafka": ["--topology", "swarm", "--with", "kafka=true", "--workload", "kafka"]}
PROPERTY_SEEDS = 12  # random cases differ by seed, and some bugs need several hundred


def rows():
    tables = sorted((ROOT / "sim-tests/planted").glob("*.toml"))
    return [row for table in tables for row in tomllib.loads(table.read_text())["bug"]]


def sources():
    """The files of a build, by path. `.cargo` is not among them: cargo finds it above the copy."""
    listed = subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, text=True).splitlines()
    wanted = ("src/", "proto/", "proptests/", "sim-tests/", "proptest-regressions/", "docs/operating/", "docs/internals/scenarios.md", "docs/ARCHITECTURE.md", "Cargo.")
    return {name: (ROOT / name).read_bytes() for name in listed
            if name.startswith(wanted) and not name.startswith("sim-tests/planted/") and (ROOT / name).is_file()}


def hash_of(*parts):
    return hashlib.sha256(json.dumps(parts, sort_keys=True).encode()).hexdigest()[:16]


def hash_of_sources():
    files = sources()
    return hash_of([[name, hashlib.sha256(files[name]).hexdigest()] for name in sorted(files)])


def write_copy():
    """Writes changed files only, so that cargo builds no more than it has to."""
    manifest = ROOT / ".ci/mutation/switch/Cargo.toml"
    subprocess.run(["cargo", "build", "--quiet", "--manifest-path", manifest, "--target-dir", WORK / "switch"], check=True)
    (WORK / "rows.json").write_text(json.dumps(rows()))
    switched = subprocess.run([TOOL, "planted", ROOT, WORK / "rows.json"], stdout=subprocess.PIPE, text=True)
    if switched.returncode:
        sys.exit("rows of sim-tests/planted do not match the sources")
    files = sources()
    files.update({name: text.encode() for name, text in json.loads(switched.stdout).items()})
    library = files["src/lib.rs"].decode()
    files["src/lib.rs"] = f"#![allow(warnings)]\n{library}\npub mod switched;\n".encode()
    package = files["Cargo.toml"].decode()
    # The program gets another name, since both are built in one folder.
    package = package.replace('default-run = "seawall"\n', "").replace('[[bin]]\nname = "seawall"', '[[bin]]\nname = "planted"')
    package = re.sub(r"(?ms)^\[lints\..*?(?=^\[(?!lints)|\Z)", "", package)
    files["Cargo.toml"] = (package + ("" if "[workspace]" in package else "\n[workspace]\n")).encode()
    for path in filter(Path.is_file, list(COPY.rglob("*"))):
        if str(path.relative_to(COPY)) not in files:
            path.unlink()
    for name, content in files.items():
        path = COPY / name
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)


def cargo(*arguments):
    environment = dict(os.environ, CARGO_TARGET_DIR=str(TARGET))
    environment.pop("RUSTFLAGS", None)
    return subprocess.run(["cargo", *arguments, "--profile", "proof"], cwd=COPY, env=environment, text=True, stdout=subprocess.PIPE)


def build(has_units=True):
    built = {"sources": hash_of_sources(), "rows": hash_of(rows())}
    write_copy()
    for what in [["--test", "sim-tests", "--test", "proptests"], ["--lib", *UNOPTIMIZED]][:1 + has_units]:
        done = cargo("test", "--no-run", "--message-format=json-render-diagnostics", *what)
        if done.returncode:
            sys.exit("the copy with planted bugs does not build")
        for line in done.stdout.splitlines():
            message = json.loads(line)
            if message.get("executable"):
                target = message["target"]
                built["unit" if target["kind"] == ["lib"] else target["name"]] = message["executable"]
    if has_units:
        BINARIES.write_text(json.dumps(built, indent=1))


def load():
    """The binaries, if they are of the present sources."""
    built = json.loads(BINARIES.read_text()) if BINARIES.exists() else {}
    if (built.get("sources"), built.get("rows")) != (hash_of_sources(), hash_of(rows())):
        sys.exit("there is no copy of the present sources: run `planted.py build`")
    return built


def test(kinds):
    built = load()
    environment = dict(os.environ, CARGO_MANIFEST_DIR=str(ROOT))
    environment.pop("SEAWALL_PLANTED", None)
    passed = [KINDS[kind] for kind in kinds
              if subprocess.run([built[KINDS[kind]], "--test-threads", "4"], cwd=COPY, env=environment).returncode == 0]
    with RESULTS.open("a") as out:
        for binary in passed:
            out.write(json.dumps({"key": hash_of(built["sources"], ALL_TESTS, binary), "good": True}) + "\n")
    return len(passed) == len(kinds)


def run(command, bug, **variables):
    """Runs a command with a bug awake, none if it is empty. Returns whether it passed, and its output."""
    environment = dict(os.environ, SEAWALL_PLANTED=bug, RUST_BACKTRACE="0", CARGO_MANIFEST_DIR=str(ROOT), **variables)
    limited = ["prlimit", f"--cpu={SECONDS_MAX}", "--core=0", *command]
    child = subprocess.Popen(limited, cwd=COPY, env=environment, text=True, errors="replace",
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True)
    try:
        output = child.communicate(timeout=6 * SECONDS_MAX)[0]
        return child.returncode == 0, output
    except subprocess.TimeoutExpired:
        return False, "hung"
    finally:
        end(child)


def end(child):
    try:
        os.killpg(child.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass
    child.wait()


def run_tests(built, kind, tests, bug, seed=1):
    # A failure is wanted: it is neither kept for later runs nor made small.
    return run([built[KINDS[kind]], tests, "--test-threads", "1"], bug, PROPTEST_RNG_SEED=str(seed), PROPTEST_MAX_SHRINK_ITERS="0",
               PROPTEST_DISABLE_FAILURE_PERSISTENCE="true", SEAWALL_STORMS="4000" if bug else "100")


def first_failure(output):
    found = re.search(r"^test (\S+) .*FAILED", output, re.M) or re.search(r"^    (\S+)$", output, re.M)
    return found.group(1) if found else "hung" if output == "hung" else "ended the process"


def hunt_with_tests(built, kind, tests, bug):
    """Returns how the tests catch the bug, or None."""
    for seed in range(1, 1 + (PROPERTY_SEEDS if kind == "property" else 1)):
        passed, output = run_tests(built, kind, tests, bug, seed)
        if not passed:
            return first_failure(output) + (f", seed {seed}" if seed > 1 else "")
    return None


def hunt_with_seeds(built, topology, seeds, bug):
    """Returns the first seed that breaks a promise, with the promise, or None."""
    command = [built["planted"], "--log", "off", "sim", "run", "-o", "json", "--jobs", "1", "--seeds", f"0..{seeds}",
               *CAMPAIGNS.get(topology, ["--topology", topology])]
    child = subprocess.Popen(command, cwd=COPY, env=dict(os.environ, SEAWALL_PLANTED=bug), text=True,
                             stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, start_new_session=True)
    try:
        for line in child.stdout:
            report = json.loads(line)
            if report.get("violations"):
                violation = report["violations"][0]
                return f"{violation['promise']} {violation['checker']}, seed {report['seed']}"
        return None
    finally:
        end(child)


def catch(built, row, kind):
    caught_by, name = row["caught_by"], row["name"]
    if kind == "simulator":
        # Any change gives the seeds another meaning, so a hunt goes farther than those before it.
        return hunt_with_seeds(built, caught_by[kind], 3 * caught_by["seeds"] + 10, name)
    return hunt_with_tests(built, kind, caught_by[kind], name)


def check_sound(built, kind, what):
    """Returns an error if the tests fail with no bug awake, or if there are none."""
    if kind == "simulator":
        found = hunt_with_seeds(built, what, 10, "")
        return f"fails with no bug awake: {found}" if found else None
    passed, output = run_tests(built, kind, what, "")
    if not passed:
        return f"fails with no bug awake: {first_failure(output)}"
    return None if re.search(r"[1-9]\d* passed", output) else "no such test"


def results():
    lines = RESULTS.read_text().splitlines() if RESULTS.exists() else []
    return {one["key"]: one for one in map(json.loads, lines)}


def hunt(chosen):
    """Hunts the bugs of these rows, and returns whether all are caught."""
    built = load()
    kinds = [(row, kind) for row in chosen for kind in KINDS if kind in row["caught_by"]]
    known = results()
    sound = {(kind, row["caught_by"][kind]) for row, kind in kinds}
    sound = {one for one in sound if hash_of(built["sources"], ALL_TESTS, KINDS[one[0]]) not in known}
    tasks = {hash_of(built["sources"], *one): (one, None) for one in sorted(sound)}
    tasks.update({hash_of(built["sources"], row, kind): (kind, row) for row, kind in kinds})
    due = [key for key in tasks if not known.get(key, {}).get("good")]
    print(f"{len(chosen)} planted bugs, {len(due)} of {len(tasks)} runs to do", flush=True)

    def work(key):
        what, row = tasks[key]
        began = time.monotonic()
        if row is None:
            how = check_sound(built, *what)
            one = {"bug": "", "kind": what[0], "what": what[1], "good": how is None, "how": how or "passes"}
        else:
            how = catch(built, row, what)
            one = {"bug": row["name"], "kind": what, "what": row["caught_by"][what], "good": how is not None, "how": how or "NOT CAUGHT"}
        return {"key": key, **one, "seconds": round(time.monotonic() - began, 1)}

    with concurrent.futures.ThreadPoolExecutor(JOBS) as pool, RESULTS.open("a") as out:
        for done in concurrent.futures.as_completed([pool.submit(work, key) for key in due]):
            one = done.result()
            known[one["key"]] = one
            out.write(json.dumps(one) + "\n")
            out.flush()
            if row_text := (None if one["good"] and not one["bug"] else line(one)):
                print(row_text, flush=True)
    bad = [known[key] for key in tasks if not known[key]["good"]]
    alive = {one["bug"] for one in bad if one["bug"]}
    print(f"{len(chosen) - len(alive)} of {len(chosen)} planted bugs caught")
    for one in bad:
        print("  " + line(one))
    return not bad


def line(one):
    return f"{one['bug'] or '(none)':18} {one['kind']:9} {one['what']:55} {one['how']} ({one['seconds']:.0f} s)"


def sample(count, key):
    """Chooses so many rows of each kind, without their long campaigns."""
    chosen, quick = {}, rows()
    for row in quick:
        if row["caught_by"].get("seeds", 0) >= 20:
            del row["caught_by"]["simulator"]
    for kind in KINDS:
        having = [row for row in quick if kind in row["caught_by"]]
        for row in random.Random(key + kind).sample(having, min(int(count), len(having))):
            chosen[row["name"]] = row
    return list(chosen.values())


def score():
    """Counts among a fixed set, which no later bug that suits the checkers can improve."""
    first = (ROOT / "sim-tests/planted/first.txt").read_text().split()
    caught_by = {row["name"]: row["caught_by"] for row in rows()}
    others = [name for name in first if not 0 < caught_by[name].get("seeds", 0) <= SCORE_SEEDS]
    print(f"{len(first) - len(others)} of the first {len(first)} planted bugs are caught within {SCORE_SEEDS} seeds")
    print("the others:", *others)


def main(action, *arguments):
    if action == "build":
        build()
    elif action == "program":
        build(has_units=False)
    elif action == "hunt":
        known = {row["name"]: row for row in rows()}
        if unknown := [name for name in arguments if name not in known]:
            sys.exit(f"no planted bug is called {' '.join(unknown)}")
        sys.exit(not hunt([known[name] for name in arguments or known]))
    elif action == "test":
        sys.exit(not test(arguments or ["unit", "scenario", "property"]))
    elif action == "sample":
        sys.exit(not hunt(sample(*arguments)))
    elif action == "score":
        score()
    elif action == "table":
        for one in sorted((one for one in results().values() if "bug" in one), key=lambda one: (one["kind"], one["bug"])):
            print(line(one))
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(*(sys.argv[1:] or ["help"]))
