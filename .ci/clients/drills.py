"""Fault drills: three secured nodes in network namespaces, one of which goes away while unmodified clients use the cluster.

Prints a table, and fails if a message is lost, an operation fails or a limit is exceeded. See docs/operating/availability.md.
"""

import argparse
import contextlib
import datetime
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

from drill_clients import FREQUENT, PATIENT, Flood, KafkaLoad, KafkaOperations, Operations, PulsarLoad, background, in_parallel, now
from drill_cluster import RPC_PORT, ApacheKafka, Seawall
from kafka_java import jars
from kafka_kit import PATIENCE, until

DOCUMENT = pathlib.Path(__file__).resolve().parents[2] / "docs/operating/availability.md"
TITLES = {
    "sigterm": "SIGTERM", "kill": "`kill -9`", "sigstop": "SIGSTOP", "partition": "partition", "one-way": "one-way partition",
    "one-way-out": "one-way partition, outgoing", "firewall": "no outgoing connections", "repair": "second failure", "load": "load",
}
DEFAULT = ["sigterm", "kill", "sigstop", "partition", "one-way", "repair", "load", "kafka-sigterm", "kafka-kill", "kafka-sigstop"]
SHORT = [("repair", 6), ("sigterm", 7), ("partition", 6), ("sigstop", 7)]
# In seconds. A limit fails a drill; a target is only reported.
PAUSE_LIMIT, FAILOVER_LIMIT, REPAIR_LIMIT = 5, 15, 120
PAUSE_TARGETS = {"sigterm": 1, "kill": 1, "partition": 10, "one-way": 10, "one-way-out": 10}
THROUGHPUT_TARGET = 0.8
# Operations begin when the absent node's sessions and registrations have expired.
OPERATIONS_AFTER = 15
# Records per second while memory is measured.
STEADY_RATE = 5000


def sleep_until(moment):
    time.sleep(max(0, moment - now()))


class Drill:
    """One drill on a new cluster. It fills a column of the table."""

    def __init__(self, name, level, options, directory):
        self.is_seawall, self.fault = not name.startswith("kafka-"), name.removeprefix("kafka-")
        self.level, self.options, self.directory = level, options, directory
        self.cells, self.failures = {}, []

    def say(self, text):
        """Logs with the time as the nodes' logs have it."""
        print(datetime.datetime.now(datetime.timezone.utc).strftime("%T.%f")[:-3], text, flush=True)

    def record(self, row, text, failure=None):
        self.cells[row] = text
        self.say(f"{row}: {text} {failure or ''}")
        if failure:
            self.failures.append(f"{row}: {failure}")

    def record_time(self, row, seconds, limit=None, target=None):
        """Records a duration. The short form has no limits but the time-outs, and Apache Kafka is only measured."""
        is_timed = self.is_seawall and not self.options.short
        if is_timed and limit and seconds > limit:
            self.record(row, f"**{seconds:.1f} s, limit {limit}**", f"{seconds:.1f} s exceed the limit of {limit} s")
        else:
            self.record(row, f"{seconds:.1f} s" + (f" (target {target})" if is_timed and target and seconds > target else ""))

    def collect(self, row, future, deadline, limit=None):
        """Records the duration that a future returns, or its failure."""
        try:
            self.record_time(row, future.result(max(0, deadline - now())), limit)
        except Exception as error:
            if future.done():
                self.say(traceback.format_exc())
            self.record(row, "**fails**", self.is_seawall and (repr(error) if future.done() else "no result in time"))

    def set_up(self):
        settings = {"format_level": self.level}
        if self.options.quorums:
            settings |= zip(["replication.ensemble", "replication.write_quorum", "replication.ack_quorum"], self.options.quorums)
        if self.options.short:
            settings |= {"broker.trim_interval": "2s", "repair.audit_interval": "2s"}
        self.cluster = Seawall(self.directory, settings) if self.is_seawall else ApacheKafka(self.directory)
        self.cluster.start()
        self.loads = [kind(self.cluster) for kind in ([PulsarLoad, KafkaLoad] if self.is_seawall else [KafkaLoad])]
        self.operations = (Operations if self.is_seawall else KafkaOperations)(self.cluster)
        self.await_progress()
        topics = [topic + "-partition-0" * (load.name == "Kafka") for load in self.loads for topic in load.topics]
        self.victim = self.cluster.choose_victim(topics, self.options.victim == "leader")
        self.survivors = self.cluster.others(self.victim)

    def await_progress(self):
        for load in self.loads:
            load.await_progress()

    def begin_fault(self, fault):
        victim, survivors = self.victim, self.survivors
        peers = ", ".join(node.host for node in survivors)
        self.say(f"{fault}: node {victim.name}")
        if signal_number := {"sigterm": signal.SIGTERM, "kill": signal.SIGKILL, "sigstop": signal.SIGSTOP}.get(fault):
            victim.process.send_signal(signal_number)
        if fault in ("partition", "one-way"):
            victim.firewall(f"ip saddr {{ {peers} }} drop")
        if fault in ("partition", "one-way-out", "firewall"):
            ports = f"tcp dport {{ {RPC_PORT}, 6650, 8080 }}" if fault == "firewall" else ""
            in_parallel(lambda node: node.firewall(f"ip saddr {victim.host} {ports} drop"), survivors)

    def end_fault(self, fault):
        self.say(f"node {self.victim.name} returns")
        if fault in ("sigterm", "kill"):
            code = self.victim.process.wait(PATIENCE)
            assert code == 0 or fault == "kill" or not self.is_seawall, f"node {self.victim.name} ended with {code}"
            self.victim.start()
        elif fault == "sigstop":
            self.victim.process.send_signal(signal.SIGCONT)
        else:
            in_parallel(lambda node: node.firewall(), self.cluster.nodes)
        self.cluster.await_ready(self.victim)

    def new_clients(self, nodes, since):
        plan = PATIENT if self.options.short else FREQUENT
        return {f"new {load.name} client is served on every topic": background(load.await_new_client, nodes, since, plan) for load in self.loads}

    def watch_cut_off_node(self, connections, since):
        def time_until(condition, describe):
            until(condition, describe, pause=0.1)
            return now() - since

        assert connections, "the victim has no clients"
        still_open = lambda: connections & self.victim.client_connections()
        return {
            "cut-off node has closed its clients' connections": background(
                time_until, lambda: not still_open(), lambda: f"{len(still_open())} of {len(connections)} connections are open"),
            "cut-off node is not ready": background(
                time_until, lambda: self.cluster.health(self.victim, "ready")[0] == 503, lambda: "it is ready"),
        }

    def run_operations(self, since, waiting):
        """Runs the operations, and collects their results after those of the futures that are waiting already."""
        sleep_until(since + OPERATIONS_AFTER)
        operations = self.operations.start(self.survivors)
        deadline = now() + self.options.timeout
        for row, future in waiting.items():
            self.collect(row, future, deadline, FAILOVER_LIMIT)
        for row, future in operations.items():
            self.collect(row, future, deadline)

    def record_pauses(self, since, end):
        for kind in "publishing", "delivery":
            for load in self.loads:
                row, (seconds, resumed) = f"longest pause in {kind}, {load.name}", load.pause(kind, since, end)
                limit = PAUSE_LIMIT if kind == "publishing" and self.fault in ("sigterm", "kill", "repair") else None
                if resumed or seconds < PAUSE_LIMIT:
                    self.record_time(row, seconds, limit, PAUSE_TARGETS.get(self.fault))
                else:
                    is_failure = limit and self.is_seawall and not self.options.short
                    self.record(row, f"over {seconds:.0f} s", is_failure and "it has not resumed")

    def restart_survivor(self):
        """Restarts a second node, during which metadata has no quorum. Returns the time until new clients are served again."""
        node = self.survivors[0]
        self.say(f"restart of node {node.name}")
        # Kafka's controlled shutdown needs a controller, and waits for minutes if this node was the last one.
        node.stop(signal.SIGTERM if self.is_seawall else signal.SIGKILL)
        since = now()
        node.start()
        self.cluster.await_ready(*self.survivors)
        return max(future.result() for future in self.new_clients(self.survivors, since).values())

    def check_messages(self, nodes, row="acknowledged messages lost"):
        count = sum(len(numbers) for load in self.loads for numbers in load.acknowledged.values())
        lost = [message for load in self.loads for message in load.lost(nodes)]
        self.record(row, f"{len(lost)} of {count:,}", self.is_seawall and lost and f"{lost[:5]}")

    def finish(self):
        self.await_progress()
        for load in self.loads:
            load.finish()
            self.say(f"errors of the {load.name} clients: {dict(load.errors)}")
        self.check_messages(self.cluster.nodes)
        for node in self.cluster.nodes:
            node.check_running()

    def absence(self):
        """Takes one node away."""
        if self.fault == "sigterm":
            try:
                self.cluster.await_safe_to_stop(self.victim, self.options.timeout)
            except AssertionError as error:
                self.failures.append(str(error))
        calm = now()
        time.sleep(1 if self.options.short else 5)
        self.record_time("longest pause before the fault", max(load.pause("publishing", calm, now())[0] for load in self.loads))
        connections, since = self.victim.client_connections(), now()
        self.begin_fault(self.fault)
        if self.fault == "sigterm":
            # A node that is still handing its topics over would serve the new clients itself.
            self.victim.process.wait(PATIENCE)
        waiting = self.new_clients(self.survivors, since)
        is_cut_off = self.fault not in ("sigterm", "kill", "sigstop")
        if is_cut_off:
            waiting |= self.watch_cut_off_node(connections, since)
        self.run_operations(since, waiting)
        sleep_until(since + self.options.duration)
        self.record_pauses(since, now())
        ready = [node.name for node in self.survivors + [self.victim] * is_cut_off if self.cluster.is_ready(node)]
        if ready != [node.name for node in self.survivors]:
            self.failures.append(f"while node {self.victim.name} is away, the ready nodes are {ready}")
        self.collect("restart a second node", background(self.restart_survivor), now() + self.options.timeout)
        # Pauses that the restart has caused must not count for the return.
        time.sleep(0 if self.options.short else 5)
        returned = now()
        self.end_fault(self.fault)
        self.await_progress()
        time.sleep(0 if self.options.short else 10)
        self.record_time("longest pause in publishing at the return", max(load.pause("publishing", returned, now(), False)[0] for load in self.loads))
        self.finish()

    def await_counted(self, since):
        """Returns the time until the ledgers that lack a copy are listed and in the metric."""
        def uncounted():
            listed = self.cluster.under_replicated(self.survivors[0])
            if not listed or not self.cluster.under_replicated_metric(self.survivors):
                return "all"
            # From level 7 on, message ids name virtual ledgers. With fewer copies than bookies, open ledgers have all of theirs.
            if self.level == 6 and (not self.options.quorums or self.options.quorums[1] == 3):
                return {max(dict(numbers).values())[0] for numbers in self.loads[0].acknowledged.values()} - listed

        until(lambda: not uncounted(), lambda: f"ledgers that are not counted: {uncounted()}", pause=1)
        return now() - since

    def await_repair(self, since):
        """Returns the time from which nothing is under-replicated. The long form watches for two minutes, because marks may come late."""
        repaired = None
        while not repaired or not self.options.short and now() < since + REPAIR_LIMIT:
            ledgers, metric = self.cluster.under_replicated(self.victim), self.cluster.under_replicated_metric(self.cluster.nodes)
            repaired = None if ledgers or metric else repaired or now()
            assert now() < since + 2 * REPAIR_LIMIT, f"ledgers {sorted(ledgers)} are under-replicated; the metric is {metric}"
            time.sleep(1)
        return repaired - since

    def repair(self):
        """Kills node A and starts it again, then kills node B before A has its copies."""
        flood, since = Flood(self.cluster), now()
        self.begin_fault("kill")
        counted = background(self.await_counted, since)
        # Enough for repair to take some seconds.
        flood.run(self.survivors, 2 if self.options.short else 20, STEADY_RATE)
        self.collect("ledgers that lack a copy are counted", counted, since + PATIENCE + 5)
        sleep_until(since + self.options.duration)
        self.end_fault("kill")
        unrepaired = len(self.cluster.under_replicated(self.survivors[1]))
        self.victim = self.survivors[0]
        self.survivors, since = self.cluster.others(self.victim), now()
        self.begin_fault("kill")
        self.record("under-replicated ledgers when B is killed", str(unrepaired), not unrepaired and not self.options.short and "repair had ended")
        self.run_operations(since, self.new_clients(self.survivors, since))
        sleep_until(since + self.options.duration / 2)
        self.record_pauses(since, now())
        self.check_messages(self.survivors, "acknowledged messages not readable without B")
        since = now()
        self.end_fault("kill")
        self.collect("nothing is under-replicated after B's return", background(self.await_repair, since), since + 3 * REPAIR_LIMIT, REPAIR_LIMIT)
        self.finish()

    def load(self):
        """Measures throughput and memory. The node is frozen, so that its connections stay open and data could queue up for it."""
        flood, seconds = Flood(self.cluster), self.options.duration / 4
        # This fills the caches.
        flood.run(self.cluster.nodes, seconds)
        with_three = flood.run(self.cluster.nodes, seconds)
        since = now()
        self.begin_fault("sigstop")
        self.loads[1].await_new_client(self.survivors, since)
        with_two = flood.run(self.survivors, seconds)
        self.record("records of 1 KiB a second, three nodes", f"{with_three:,.0f}")
        self.record("the same with one node away", f"{with_two:,.0f}")
        ratio = with_two / with_three
        self.record("ratio", f"{ratio:.2f}" + (f" (target {THROUGHPUT_TARGET})" if ratio < THROUGHPUT_TARGET else ""))
        for step in range(1, 5):
            absent = step * self.options.duration
            flood.run(self.survivors, max(1, since + absent - now()), STEADY_RATE)
            self.record(f"resident memory of the others after {absent} s", " and ".join(str(node.resident_mib()) for node in self.survivors) + " MiB")
        self.end_fault("sigstop")
        self.finish()

    def run(self):
        try:
            self.set_up()
            {"repair": self.repair, "load": self.load}.get(self.fault, self.absence)()
        except Exception as error:
            self.say(traceback.format_exc())
            self.failures.append(f"the drill ended early: {error!r}")
        (self.directory / "result.json").write_text(json.dumps([self.cells, self.failures]))
        # The kernel ends all other processes of the namespace. Closing the clients could take minutes.
        os._exit(0)


def isolated(*command):
    """Returns a command that runs in new namespaces, which vanish with all their processes when it or its parent ends."""
    user = ["--user", "--map-root-user"] if os.geteuid() else []
    return ["setpriv", "--pdeathsig", "KILL", "unshare", *user, "--net", "--pid", "--mount-proc", "--kill-child", *command]


def raise_priority():
    """Prefers nodes and clients to other work on the machine, if that is permitted."""
    with contextlib.suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, 0, -10)
        # With autogroups, the priority of a process counts only within its session.
        os.setsid()
        pathlib.Path("/proc/self/autogroup").write_text("-10")


def prepare_machine():
    """Installs iproute2 and nftables if possible. Returns the reason why drills cannot run here, if there is one."""
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if not (shutil.which("ip") and shutil.which("nft")) and os.geteuid() == 0 and shutil.which("apt-get"):
        subprocess.run("apt-get update -qq && apt-get install -qq -y --no-install-recommends iproute2 nftables", shell=True, check=True,
                       stdout=subprocess.DEVNULL, env=os.environ | {"DEBIAN_FRONTEND": "noninteractive"})
    if missing := [tool for tool in ("ip", "nft", "setpriv", "unshare", "nsenter") if not shutil.which(tool)]:
        return f"{', '.join(missing)} not found; install iproute2, nftables and util-linux"
    probe = "mount -t tmpfs none /run && ip netns add probe && ip link add name switch type bridge && ip link add type veth && nft add table probe"
    done = subprocess.run(isolated("sh", "-c", probe), capture_output=True, text=True)
    return done.returncode and f"network namespaces need root or user namespaces: {done.stderr.strip()}"


def run_isolated(name, level, options, root):
    """Runs one drill in a process of its own. Returns its cells and failures."""
    directory = root / (name if name.startswith("kafka-") else f"{name}-{level}")
    directory.mkdir()
    began, result = now(), directory / "result.json"
    with open(directory / "drill.log", "w") as log:
        command = isolated(sys.executable, "-X", "faulthandler", __file__, *sys.argv[1:], "--inside", name, str(level), directory)
        try:
            subprocess.run(command, stdout=log, stderr=log, timeout=5 * options.duration + 10 * PATIENCE)
        except subprocess.TimeoutExpired:
            print("the drill does not end", file=log)
    cells, failures = json.loads(result.read_text()) if result.exists() else ({}, ["the drill has no result"])
    for node in "abc":
        shutil.rmtree(directory / node, ignore_errors=True)
    print(f"  {directory.name}: {'FAILED' if failures else 'ok'} in {now() - began:.0f} s", *failures, sep="\n    ", flush=True)
    if failures and options.short:
        for log in sorted(directory.glob("*.log")):
            lines = [line for line in log.read_text(errors="replace").splitlines() if " audit: allowed" not in line]
            print(f"--- end of {log}", *lines[-40:], sep="\n", flush=True)
    return cells, failures


def table(columns):
    """Returns a table in Markdown. A row that only some columns have stays behind its predecessor."""
    rows = []
    for cells in columns.values():
        for before, row in zip([None, *cells], cells):
            if row not in rows:
                rows.insert(rows.index(before) + 1 if before else len(rows), row)
    lines = [["", *columns], ["---"] * (len(columns) + 1), *([row, *(cells.get(row, "") for cells in columns.values())] for row in rows)]
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)


def tables(results):
    """Returns the tables by their names in the document."""
    found = {}
    for (name, level), (cells, _) in results.items():
        if name.startswith("kafka-"):
            found.setdefault("Apache Kafka", {})[TITLES[name.removeprefix("kafka-")]] = cells
        elif name in ("repair", "load"):
            found.setdefault(TITLES[name], {})[f"level {level}"] = cells
        else:
            found.setdefault(f"level {level}", {})[TITLES[name]] = cells
    return {name: table(columns) for name, columns in found.items()}


def write_document(found, conditions):
    text = DOCUMENT.read_text()
    for name, content in found.items():
        begin, end = f"<!-- begin: {name} -->\n", f"<!-- end: {name} -->\n"
        text = f"{text.split(begin)[0]}{begin}\n{content}\n{conditions}\n\n{end}{text.split(end)[1]}"
    DOCUMENT.write_text(text)


def parse_options():
    names = [*TITLES, *DEFAULT[-3:]]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("drills", nargs="*", metavar="DRILL", help=f"any of {', '.join(names)}; default: all but one-way-out and firewall")
    parser.add_argument("--short", action="store_true", help="four drills in about two minutes, without limits on times")
    parser.add_argument("--format-level", type=int, choices=[6, 7], action="append", help="can be given twice; default: 6")
    parser.add_argument("--quorums", type=lambda text: [*map(int, text.split("/"))], metavar="E/W/A", help="for example 2/2/2; default: 3/3/2")
    parser.add_argument("--duration", type=int, help="seconds for which a node is away; default: 60")
    parser.add_argument("--victim", choices=["leader", "follower"], default="leader", help="its role in the metadata group; default: leader")
    parser.add_argument("--jobs", type=int, help="drills at a time; load and Apache Kafka always run alone; default: 1")
    parser.add_argument("--keep", action="store_true", help="keep the logs of a run without failures")
    parser.add_argument("--record", action="store_true", help=f"write the tables to {DOCUMENT.name}")
    parser.add_argument("--inside", nargs=3, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if unknown := set(options.drills) - set(names):
        parser.error(f"unknown drills: {', '.join(unknown)}")
    if options.record and (options.short or options.quorums or options.duration or options.victim != "leader"):
        parser.error("the document describes runs without --short, --quorums, --duration and --victim")
    options.duration = options.duration or (1 if options.short else 60)
    options.jobs = options.jobs or (2 if options.short else 1)
    options.timeout = PATIENCE if options.short else 45
    return options


def main():
    options = parse_options()
    if options.inside:
        name, level, directory = options.inside
        raise_priority()
        Drill(name, int(level), options, pathlib.Path(directory)).run()
    if obstacle := prepare_machine():
        # The short form is part of the test command, which anybody can run.
        print(f"drills: SKIPPED: {obstacle}")
        sys.exit(0 if options.short and not os.environ.get("SEAWALL_DRILLS_REQUIRED") else 1)
    levels = options.format_level or [6]
    chosen = [(name, level) for level in levels for name in options.drills or DEFAULT if level == levels[0] or not name.startswith("kafka-")]
    if options.short and not options.drills:
        chosen = SHORT
    if any(name.startswith("kafka-") for name, _ in chosen):
        jars()
    root, load_before = pathlib.Path(tempfile.mkdtemp(prefix="seawall-drills-")), os.getloadavg()[0]
    print(f"drills: logs are in {root}", flush=True)
    alone = [drill for drill in chosen if drill[0] == "load" or drill[0].startswith("kafka-")]
    together = [drill for drill in chosen if drill not in alone]
    run = lambda drill: (drill, run_isolated(*drill, options, root))
    with ThreadPoolExecutor(options.jobs) as pool:
        results = dict(pool.map(run, together))
    results |= map(run, alone)
    found = tables(results)
    for name, content in found.items():
        print(f"\n{name}\n\n{content}", end="")
    if options.record:
        write_document(found, f"Measured on {time.strftime('%F')} with `--jobs {options.jobs}`, on {os.cpu_count()} cores with a load average of "
                              f"{load_before:.1f} before the run.")
    if any(failures for _, failures in results.values()):
        sys.exit(f"drills: FAILED; logs are in {root}")
    if not options.keep:
        shutil.rmtree(root)
    print(f"drills: ok, {len(results)} drills")


if __name__ == "__main__":
    # The drills end with this process.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    main()
