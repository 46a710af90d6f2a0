#!/usr/bin/env python3
"""Scores seeds and tests against a random sample of mutants (docs/internals/mutation.md). `draw` begins a new sample;
the other steps can be interrupted, and continue where they stopped.

    sample.py draw COUNT KEY   draw so many mutants by KEY, any text, and build the program with them
    sample.py seeds [SECONDS]  try 300 swarm seeds on each mutant until one fails, or for so much processor time each
    sample.py tests [SECONDS]  the same with all tests, on the mutants that no seed has caught
    sample.py score            print the table, and the mutants that no seed has caught
"""

import json, sys, threading, tomllib
from collections import Counter, defaultdict

import run

STATE = run.WORK / "sample.json"
OVERDRAW = 2  # mutants drawn for each one of a sample, because many do not compile
SEEDS = 300
HANG_FACTOR, HANG_SECONDS = 10, 10  # a run hangs after so many times its usual processor time, plus these seconds


def load():
    return json.loads(STATE.read_text())


def reasons():
    return tomllib.loads((run.HERE / "excluded.toml").read_text())


def draw(count, key):
    count = int(count)
    viable = run.build_program(OVERDRAW * count, key)
    assert len(viable) >= count, f"only {len(viable)} mutants compile"
    names = run.names()
    mutants = [{"number": number, "name": names[number], "tried": 0, "changed": 0, "seconds": 0} for number in viable[:count]]
    run.TESTS.unlink(missing_ok=True)
    run.save(STATE, {"key": key, "mutants": mutants, "sound": []})


def seed_command(seed):
    program = json.loads(run.BINARIES.read_text())["seawall"]
    return [program, "--log", "off", "sim", "run", "-o", "json", "--seeds", f"{seed}..{seed + 1}", "--topology", "swarm"]


def report_in(output):
    return json.loads(next((line for line in output.splitlines() if '"hash"' in line), "null"))


def sound_run(seed):
    _, seconds, output, reached = run.reaching(seed_command(seed), 120)
    report = report_in(output)
    assert report, output
    if report["violations"]:
        print(f"not used, fails with no mutant awake: seed {seed}: {report['violations'][0]}", flush=True)
        reached = []
    return {"seed": seed, "seconds": seconds, "hash": report["hash"], "marks": len(report["marks"]), "reaches": reached}


def seeds_for(mutant, state):
    """Returns the runs that reach a mutant, first those with the most coverage marks for their time. No other can catch it."""
    reaching = [sound for sound in state["sound"] if mutant["number"] in sound["reaches"]]
    return sorted(reaching, key=lambda sound: sound["seconds"] / (1 + sound["marks"]))


def seeds(seconds_max="inf"):
    state, excluded, lock = load(), reasons(), threading.Lock()
    for sound in run.in_parallel(sound_run, range(len(state["sound"]), SEEDS)):
        state["sound"].append(sound)
        run.save(STATE, state)

    def hunt(mutant, seconds):
        for sound in seeds_for(mutant, state)[mutant["tried"]:]:
            if "by" in mutant or mutant["seconds"] >= seconds:
                return
            limit = HANG_FACTOR * sound["seconds"] + HANG_SECONDS
            _, spent, output = run.run(seed_command(sound["seed"]), limit, mutant["number"])
            report = report_in(output) or {"hash": "", "violations": [{"checker": "process"}]}
            with lock:
                mutant["tried"] += 1
                mutant["changed"] += report["hash"] != sound["hash"]
                mutant["seconds"] += spent
                if report["violations"]:
                    mutant.update(stage="seeds", by=f"{report['violations'][0]['checker']}, seed {sound['seed']}")
                run.save(STATE, state)

    # The time for each mutant doubles from round to round, so that an interrupted run has tried all of them alike.
    seconds = 0.5
    while seconds < float(seconds_max):
        seconds = min(2 * seconds, float(seconds_max))
        due = [one for one in state["mutants"] if "by" not in one and one["name"] not in excluded and one["tried"] < len(seeds_for(one, state))]
        if not due:
            break
        list(run.in_parallel(lambda mutant: hunt(mutant, seconds), due))
        print(f"{sum('by' in one for one in state['mutants'])} of {len(state['mutants'])} are caught within {seconds:g} s each", flush=True)


def tests(seconds_max="inf"):
    state, excluded = load(), reasons()
    run.build_tests()
    run.measure(seeds=0)
    sound = [test for test in json.loads(run.TESTS.read_text()) if test["ended"] == "passed"]
    seconds_max = float(seconds_max)
    due = [one for one in state["mutants"] if "by" not in one and one.get("tested", 0) < seconds_max and one["name"] not in excluded]

    def hunt(mutant):
        reaching = [test for test in sound if mutant["number"] in test["by"]]
        return mutant, run.hunt(mutant["number"], reaching, Counter(), seconds_max)

    for mutant, verdict in run.in_parallel(hunt, due):
        mutant.update({"tested": seconds_max} if verdict["ended"] == "survived" else {"stage": "tests", "by": verdict["test"]})
        run.save(STATE, state)
        print(verdict["ended"], mutant["name"], verdict.get("test", ""), flush=True)


def score():
    state, excluded = load(), reasons()
    counts, notes = defaultdict(Counter), []
    for mutant in state["mutants"]:
        name = mutant["name"]
        column = "by " + mutant["stage"] if "by" in mutant else "excluded" if name in excluded else "survived"
        for row in (run.folder(name), "all"):
            counts[row][column] += 1
        if column != "by seeds":
            history = f"{len(seeds_for(mutant, state))} seeds reach it, {mutant['tried']} were tried, it changes {mutant['changed']}"
            notes.append(f"{column}: {name} ({history}) {mutant.get('by', '')}")
    columns = ["by seeds", "by tests", "survived", "excluded"]
    print("| folder | mutants |", " | ".join(columns), "|")
    print("| --- " * (len(columns) + 2) + "|")
    for row in [*run.FOLDERS, "all"]:
        print(f"| {row} | {counts[row].total()} |", " | ".join(str(counts[row][column]) for column in columns), "|")
    by_seeds, by_tests, survived, left_out = (counts["all"][column] for column in columns)
    judged = by_seeds + by_tests + survived
    print(f"{by_seeds / judged:.1%} by seeds, {(by_seeds + by_tests) / judged:.1%} by seeds and tests, {left_out / (judged + left_out):.1%} excluded")
    print(*sorted(notes), sep="\n")


if __name__ == "__main__":
    steps = {"draw": draw, "seeds": seeds, "tests": tests, "score": score}
    steps[sys.argv[1]](*sys.argv[2:]) if sys.argv[1:2] and sys.argv[1] in steps else sys.exit(__doc__)
