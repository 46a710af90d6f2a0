#!/usr/bin/env python3
"""Mutation testing of what must not be wrong (docs/internals/mutation.md). cargo-mutants says what to change, one build
holds all of it, and each mutant is woken in processes of its own.

    run.py build              list the mutants, build them, drop those that do not compile
    run.py measure            run every test with none awake: how long it takes, which mutants it comes by
    run.py test K/N PATTERN   wake each mutant (of the K-th of N parts, with such a name) against the tests that come by it
    run.py again PATTERN      the same for the survivors only
    run.py table              count by folder, and name the survivors
"""

import concurrent.futures, json, os, random, re, signal, subprocess, sys, tempfile, time
from collections import Counter, defaultdict
from pathlib import Path

from planted import JOBS, UNOPTIMIZED

ROOT = Path(__file__).resolve().parents[2]
HERE = Path(__file__).resolve().parent
WORK = Path(os.environ.get("SEAWALL_MUTATION_DIR", ROOT / "target/mutation"))
COPY, TARGET, LIST, UNVIABLE = WORK / "copy", WORK / "target", WORK / "mutants.json", WORK / "unviable.json"
BINARIES, TESTS, RESULTS = WORK / "binaries.json", WORK / "tests.json", WORK / "results.jsonl"
NO_PLACE = "no place for a switch"
MEMORY = 6 << 30  # bytes of address space: a mutant that never stops may eat without end
SECONDS = float(os.environ.get("SEAWALL_MUTATION_SECONDS", "60"))  # of tests against one mutant
SEEDS = int(os.environ.get("SEAWALL_MUTATION_SEEDS", "16"))  # of the swarm, each a test
FOLDERS = ["src/ledger", "src/bookie", "src/metadata", "src/broker/cursor", "src/broker/managed_ledger", "src/broker/ownership",
           "src/broker/topic_state"]


def folder(file):
    return next(name for name in FOLDERS if file.startswith(name + "/"))


def names():
    return [mutant["name"] for mutant in json.loads(LIST.read_text())]


def save(path, value):
    path.with_suffix(".part").write_text(json.dumps(value))
    path.with_suffix(".part").rename(path)


def cargo(*arguments):
    """Returns whether cargo succeeded, and its messages."""
    environment = dict(os.environ, CARGO_TARGET_DIR=str(TARGET))
    environment.pop("RUSTFLAGS", None)
    command = [os.environ.get("CARGO", "cargo"), *arguments, "--profile", "proof", "--message-format=json"]
    done = subprocess.run(command, cwd=COPY, env=environment, text=True, stdout=subprocess.PIPE)
    return done.returncode == 0, [json.loads(line) for line in done.stdout.splitlines()]


def executables(messages):
    """Returns the programs that cargo has built, by name."""
    name = lambda target: target["name"] + ("-unit" if target["kind"] == ["lib"] else "")
    return {name(message["target"]): message["executable"] for message in messages if message.get("executable")}


def switch(dropped):
    """Writes the copy with every mutant but the dropped; the map says where each one's text is."""
    listed = subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, text=True)
    for name in filter(lambda name: (ROOT / name).is_file(), listed.splitlines()):
        (COPY / name).parent.mkdir(parents=True, exist_ok=True)
        (COPY / name).write_bytes((ROOT / name).read_bytes())
    lib = COPY / "src/lib.rs"
    lib.write_text(lib.read_text() + "\n#[allow(missing_docs)]\npub mod switched;\n")
    (WORK / "dropped.json").write_text(json.dumps(sorted(dropped)))
    tool = WORK / "switch/debug/switch"
    return json.loads(subprocess.check_output([tool, ROOT, COPY, LIST, WORK / "dropped.json"], text=True))


def guilty(files, spans):
    """Returns the mutants to blame for an error: those whose text it points to, or else all values of its function."""
    places = [(span, files[span["file_name"]]) for span in spans if span["file_name"] in files]
    for is_primary in (True, False):
        inside = [number for span, file in places for low, high, number in file["ranges"]
                  if span["is_primary"] == is_primary and low <= span["byte_start"] and span["byte_end"] <= high]
        if inside:
            return inside
    for start, file in ((span["byte_start"], file) for span, file in places if span["is_primary"]):
        out, original = max(pair for pair in file["origin"] if pair[0] <= start)
        place = original + start - out
        if around := [(high - low, numbers) for low, high, numbers in file["functions"] if low <= place <= high]:
            return min(around)[1]
    return []


def removed_arms(files, message, mutants):
    """Returns the mutants that remove an arm of a match that is not exhaustive. The compiler's advice points to its end."""
    if (message["code"] or {}).get("code") != "E0004":
        return []
    subject = next(span for span in message["spans"] if span["is_primary"])
    advice = [span for child in message["children"] for span in child["spans"] if span["file_name"] == subject["file_name"]]
    end = max(span["byte_end"] for span in [subject, *advice])
    return [number for low, high, number in files[subject["file_name"]]["ranges"]
            if subject["byte_end"] <= low and high <= end and mutants[number]["genre"] == "MatchArm"]


def build_program(count=None, key=""):
    """Builds the program with all mutants, or with the first `count` in the random order of `key`. Returns the numbers of those
    that compile."""
    COPY.mkdir(parents=True, exist_ok=True)
    before = names() if LIST.exists() else []
    mutants = json.loads(subprocess.check_output(["cargo", "mutants", "--list", "--json"], cwd=ROOT))
    if count:
        random.Random(key).shuffle(mutants)
        del mutants[count:]
    save(LIST, mutants)
    subprocess.run(["cargo", "build", "--quiet", "--manifest-path", HERE / "switch/Cargo.toml",
                    "--target-dir", WORK / "switch"], check=True)
    dropped = {}
    if names() == before and UNVIABLE.exists():
        known = json.loads(UNVIABLE.read_text())
        dropped = {int(number): why for number, why in known.items() if why != NO_PLACE}
    else:
        for stale in (UNVIABLE, TESTS, RESULTS):
            stale.unlink(missing_ok=True)
    while True:
        laid = switch(dropped)
        is_built, messages = cargo("build")
        if is_built:
            break
        new, unexplained = {}, []
        for message in (one.get("message") for one in messages):
            if not isinstance(message, dict) or message["level"] != "error" or not message["spans"]:
                continue
            blamed = removed_arms(laid["files"], message, mutants) or guilty(laid["files"], message["spans"])
            new.update({number: message["message"] for number in blamed if number not in dropped})
            if not blamed:
                unexplained.append(message["rendered"])
        print(f"{len(new)} do not compile", flush=True)
        if not new:
            sys.exit("errors that no mutant explains:\n" + "\n".join(unexplained))
        dropped.update(new)
        save(UNVIABLE, dropped)
    print(f"{len(mutants)} mutants, {len(dropped)} do not compile, {len(laid['unplaced'])} could not be placed", flush=True)
    dropped.update(dict.fromkeys(laid["unplaced"], NO_PLACE))
    save(UNVIABLE, dropped)
    save(BINARIES, executables(messages))
    return [number for number in range(len(mutants)) if number not in dropped]


def build_tests():
    built = json.loads(BINARIES.read_text())
    for what in (["--test", "sim-tests", "--test", "proptests"], ["--lib", *UNOPTIMIZED]):
        is_built, messages = cargo("test", "--no-run", *what)
        if not is_built:
            sys.exit("the tests do not build")
        built.update(executables(messages))
    save(BINARIES, built)


def run(command, seconds, mutant="", seen=None):
    """Returns how the command ended (passed, failed or timeout), its processor time and its output. The limit is on processor
    time, so that a busy machine causes no timeout; the limit on real time is ten times as high."""
    environment = dict(os.environ, RUST_BACKTRACE="0", CARGO_MANIFEST_DIR=str(COPY), PROPTEST_DISABLE_FAILURE_PERSISTENCE="1",
                       PROPTEST_MAX_SHRINK_ITERS="0", SEAWALL_SWITCH=str(mutant))
    if seen:
        environment["SEAWALL_SWITCH_SEEN"] = str(seen)
    limits = ["timeout", "--signal=KILL", str(10 * seconds), "prlimit", f"--as={MEMORY}", f"--cpu={int(seconds) + 1}", "--core=0"]
    with tempfile.TemporaryFile("w+", errors="replace") as out:
        child = subprocess.Popen([*limits, *command], cwd=COPY, env=environment, stdout=out, stderr=subprocess.STDOUT, start_new_session=True)
        _, status, usage = os.wait4(child.pid, 0)
        child.returncode = code = os.waitstatus_to_exitcode(status)
        try:
            os.killpg(child.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
        out.seek(0)
        ended = "passed" if code == 0 else "timeout" if -code in (signal.SIGXCPU, signal.SIGKILL) else "failed"
        return ended, usage.ru_utime + usage.ru_stime, out.read()


def reaching(command, seconds):
    """Runs a command with no mutant awake. Returns what `run` does, and the mutants that it reached."""
    with tempfile.NamedTemporaryFile("r") as seen:
        return *run(command, seconds, seen=seen.name), sorted({int(line) for line in seen})


def in_parallel(work, items):
    """Yields the results of `work` in the order of the items."""
    pool = concurrent.futures.ThreadPoolExecutor(JOBS)
    try:
        yield from pool.map(work, items)
    finally:
        pool.shutdown(cancel_futures=True)


def command(built, binary, names):
    if binary == "seeds":
        # The exit code is no use: it also says whether each checker had something to compare, which one seed need not give.
        seeds = f"{names[0]}..{int(names[0]) + 1}"
        return ["sh", "-c", f"{built['seawall']} --log off sim run --seeds {seeds} --topology swarm | grep ': 0 failed'"]
    return [built[binary], "--exact", "--test-threads", "1", *names]


def measure(seeds=SEEDS):
    built = json.loads(BINARIES.read_text())
    known = {(one["binary"], one["test"]): one for one in json.loads(TESTS.read_text())} if TESTS.exists() else {}
    known = {key: one for key, one in known.items() if one["ended"] == "passed"}
    wanted = []
    for binary in filter(built.get, ["seawall-unit", "proptests", "sim-tests"]):
        listed = subprocess.check_output([built[binary], "--list", "--format", "terse"], text=True, cwd=COPY)
        tests = [line.removesuffix(": test") for line in listed.splitlines() if line.endswith(": test")]
        # The copy is not the tree whose style is tested.
        wanted += [(binary, test) for test in tests if not test.startswith(("tidy", "fidelity"))]
    if "seawall" in built:
        wanted += [("seeds", str(seed)) for seed in range(seeds)]

    def measured_once(key):
        if key in known:
            return known[key]
        ended, seconds, _, by = reaching(command(built, key[0], [key[1]]), 120)
        return {"binary": key[0], "test": key[1], "ended": ended, "seconds": round(seconds, 3), "by": by}

    measured = []
    for one in in_parallel(measured_once, wanted):
        measured.append(one)
        if one["ended"] != "passed":
            print(f"not used, {one['ended']} with none awake: {one['binary']} {one['test']}", flush=True)
        if len(measured) % 50 == 0:
            save(TESTS, [*known.values(), *measured])
    save(TESTS, measured)
    used = [one for one in measured if one["ended"] == "passed" and one["by"]]
    print(f"{len(measured)} tests in {sum(one['seconds'] for one in measured):.0f} s, {len(used)} come by a mutant")


def first_failure(binary, names, text):
    found = re.search(r"^test (\S+) \.\.\. FAILED", text, re.M)
    return found.group(1) if found else f"seed {names[0]}" if binary == "seeds" else names[0]


def hunt(number, tests, kills, seconds_max=SECONDS):
    """Runs what comes by the mutant, the cheapest and most successful first, until something fails."""
    built = json.loads(BINARIES.read_text())
    left = sorted(tests, key=lambda one: one["seconds"] / (1 + 4 * kills[one["test"]]))
    spent, ran = 0.0, 0
    while left and spent < seconds_max:
        binary, batch, expected = left[0]["binary"], [], 0.0
        for one in left:
            if one["binary"] == binary and (not batch or (binary != "seeds" and expected + one["seconds"] < max(0.5, spent))):
                batch.append(one)
                expected += one["seconds"]
        left = [one for one in left if one not in batch]
        names = [one["test"] for one in batch]
        ended, _, output = run(command(built, binary, names), 5 + 4 * expected, number)
        if ended != "passed":
            test = first_failure(binary, names, output)
            kills[test] += 1
            return {"ended": {"failed": "caught", "timeout": "timeout"}[ended], "by": binary, "test": test}
        spent, ran = spent + expected, ran + len(batch)
    return {"ended": "survived", "ran": ran, "of": len(tests)}


def verdict(number, mutant, unviable, coming_by, kills):
    why = unviable.get(str(number))
    if why is None:
        return hunt(number, coming_by[number], kills)
    in_constant = "non-const" in why
    opaque = mutant["genre"] == "FnValue" and "impl " in mutant["function"]["return_type"] and "mismatched" in why
    return {"ended": "not tried" if in_constant or opaque else "unviable", "why": why}


def results():
    said = map(json.loads, RESULTS.read_text().splitlines()) if RESULTS.exists() else []
    return {one["name"]: one for one in said}


def test(part="1/1", pattern="", again=False):
    part_of, parts = (int(number) for number in part.split("/"))
    mutants = list(enumerate(json.loads(LIST.read_text())))
    random.Random(1).shuffle(mutants)
    unviable, done = json.loads(UNVIABLE.read_text()), results()
    coming_by = defaultdict(list)
    for one in json.loads(TESTS.read_text()):
        if one["ended"] == "passed":
            for number in one["by"]:
                coming_by[number].append(one)
    kills = defaultdict(Counter)
    for place, (number, mutant) in enumerate(mutants):
        before = done.get(mutant["name"])
        is_due = before is not None and before["ended"] == "survived" if again else before is None
        if not is_due or place % parts != part_of - 1 or not re.search(pattern, mutant["name"]):
            continue
        began = time.monotonic()
        said = {"name": mutant["name"], "file": mutant["file"], "number": number,
                **verdict(number, mutant, unviable, coming_by, kills[mutant["file"]])}
        said["seconds"] = round(time.monotonic() - began, 1)
        with RESULTS.open("a") as out:
            out.write(json.dumps(said) + "\n")
        print(said["ended"], mutant["name"], said.get("by", ""), said.get("test", ""), said["seconds"], flush=True)


def table():
    said = results()
    listed = json.loads(LIST.read_text())
    columns = ["caught", "timeout", "survived", "unviable", "not tried"]
    print("| folder | mutants |", " | ".join(columns), "|")
    print("| --- " * (len(columns) + 2) + "|")
    for name in FOLDERS:
        here = [said.get(mutant["name"], {"ended": "not tried"})["ended"] for mutant in listed if folder(mutant["file"]) == name]
        print(f"| `{name}` | {len(here)} |", " | ".join(str(here.count(column)) for column in columns), "|")
    for one in sorted(said.values(), key=lambda one: one["name"]):
        if one["ended"] == "survived":
            print(one["name"], f"({one['ran']} of {one['of']} tests)")


def build():
    build_program()
    build_tests()


if __name__ == "__main__":
    todo = {"build": build, "measure": measure, "test": test, "again": lambda pattern="": test(pattern=pattern, again=True), "table": table}
    todo[sys.argv[1]](*sys.argv[2:]) if sys.argv[1:2] and sys.argv[1] in todo else sys.exit(__doc__)
