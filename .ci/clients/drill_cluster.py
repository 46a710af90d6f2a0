"""Three nodes of Seawall or Apache Kafka in network namespaces, for drills.py.

The calling process must be in network and mount namespaces of its own. It holds the bridge, and its clients reach every node whatever
is dropped between the nodes.
"""

import json
import pathlib
import re
import signal
import subprocess

from kafka_java import COMPILE_LITTLE, jars
from kafka_kit import PATIENCE, until
from secured import BINARY, KAFKA_PORT, PULSAR_PORT, Security, admin_url, toml

NETWORK = "10.37.0"
RPC_PORT = 7000
TOPIC_PATH = "persistent/public/default"


def shell(script, **options):
    subprocess.run(["sh", "-ec", script], check=True, text=True, **options)


class Node:
    """A process in a network namespace. Its output is appended to NAME.log."""

    def __init__(self, number, directory):
        self.number, self.name, self.host = number, "abc"[number - 1], f"{NETWORK}.{number}"
        self.data, self.config, self.log = (directory / f"{self.name}{suffix}" for suffix in ("", ".config", ".log"))
        self.command = self.process = None
        shell(f"""ip netns add {self.name}
                  ip link add name to-{self.name} type veth peer name eth0 netns {self.name}
                  ip link set to-{self.name} master switch up
                  ip -n {self.name} address add {self.host}/24 dev eth0
                  ip -n {self.name} link set eth0 up
                  ip -n {self.name} link set lo up""")

    def start(self):
        with open(self.log, "ab") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen(["nsenter", f"--net=/run/netns/{self.name}", *self.command], stdout=log, stderr=log)

    def check_running(self):
        assert self.process.poll() is None, f"node {self.name} ended with {self.process.returncode}"

    def stop(self, number=signal.SIGTERM):
        self.process.send_signal(number)
        self.process.wait(PATIENCE)

    def firewall(self, rule=""):
        """Replaces the rule for arriving packets. Dropping them on arrival gives the sender no error."""
        rules = f"flush ruleset\ntable ip drill {{\nchain arriving {{\ntype filter hook input priority 0\n{rule}\n}}\n}}\n"
        shell(f"nsenter --net=/run/netns/{self.name} nft -f -", input=rules)

    def client_connections(self):
        """Returns the established connections at the ports for clients."""
        rows = [line.split() for line in pathlib.Path(f"/proc/{self.process.pid}/net/tcp").read_text().splitlines()[1:]]
        return {(local, remote) for _, local, remote, state, *_ in rows
                if state == "01" and int(local.split(":")[1], 16) in (PULSAR_PORT, KAFKA_PORT)}

    def resident_mib(self):
        return int(re.search(r"VmRSS:\s*(\d+)", pathlib.Path(f"/proc/{self.process.pid}/status").read_text())[1]) // 1024


class Cluster:
    def __init__(self, directory):
        shell(f"""mount -t tmpfs none /run
                  ip link set lo up
                  ip link add name switch type bridge
                  ip address add {NETWORK}.254/24 dev switch
                  ip link set switch up""")
        self.nodes = [Node(number, directory) for number in (1, 2, 3)]

    def others(self, node):
        return [other for other in self.nodes if other is not node]

    def await_ready(self, *nodes):
        for node in nodes:
            until(lambda: node.check_running() or self.is_ready(node), lambda: f"node {node.name} is not ready", pause=0.1)

    def start(self):
        for node in self.nodes:
            node.start()
        self.await_ready(*self.nodes)


class Seawall(Cluster):
    """A secured cluster. `settings` are those that differ from the defaults."""

    def __init__(self, directory, settings):
        super().__init__(directory)
        self.security = Security(directory / "security")
        for node in self.nodes:
            node.config.write_text(toml({
                "roles": ["metadata", "bookie", "broker"], "data": str(node.data), "listen": node.host,
                "rpc.advertised": f"{node.host}:{RPC_PORT}", "pulsar.advertised": f"{node.host}:6650",
                "metadata.addresses": [f"{one.host}:{RPC_PORT}" for one in self.nodes], "metadata.member": node.number,
                "metadata.founders": [f"{one.number}@{one.host}:{RPC_PORT}" for one in self.nodes],
                **self.security.node(node.name, node.host), **settings}))
            node.command = [BINARY, "server", "--config", node.config]

    def kafka_options(self, nodes):
        return self.security.kafka_options([node.host for node in nodes]) | {"log_level": 0}

    def ask(self, node, path, method="GET"):
        """Returns the body of a successful response."""
        status, answer = self.security.request(admin_url(node.host) + path, method, timeout=PATIENCE)
        assert status < 300, f"{method} {path} at node {node.name}: {status} {answer}"
        return answer

    def health(self, node, check):
        """Returns the status and body of a health check, or None and the error."""
        try:
            return self.security.request(f"{admin_url(node.host)}/health/{check}")
        except OSError as error:
            return None, error

    def is_ready(self, node):
        return self.health(node, "ready")[0] == 200

    def await_safe_to_stop(self, node, seconds):
        answer = lambda: self.health(node, "safe-to-restart")
        until(lambda: answer()[0] == 200, lambda: f"safe-to-restart of node {node.name}: {answer()}", seconds, pause=0.5)

    def leader(self):
        def leading():
            return [row["member"] for row in self.ask(self.nodes[0], "/admin/v2/metadata")["members"] if row["leads"]]

        return self.nodes[until(leading, lambda: "metadata has no leader")[0] - 1]

    def owner(self, topic):
        url = self.ask(self.nodes[0], f"/lookup/v2/topic/{TOPIC_PATH}/{topic}")["brokerUrl"]
        return next(node for node in self.nodes if f"//{node.host}:" in url)

    def choose_victim(self, topics, leads):
        """Returns the node that serves most of the topics, after making it the leader of metadata, or a follower."""
        owners = [self.owner(topic) for topic in topics]
        victim = max(self.nodes, key=owners.count)
        leader = self.leader()
        if (leader is victim) != leads:
            wanted = victim if leads else self.others(victim)[0]
            command = [BINARY, "admin", "--admin-url", admin_url(leader.host), "metadata", "transfer-leader", str(wanted.number)]
            subprocess.run(command, check=True, stdout=subprocess.DEVNULL, env=self.security.command_variables())
            until(lambda: self.leader() is wanted, lambda: "leadership is not transferred")
        return victim

    def under_replicated(self, node):
        return {row["ledger"] for row in self.ask(node, "/admin/v2/under-replicated")}

    def under_replicated_metric(self, nodes):
        found = (re.findall(r"^seawall_under_replicated_ledgers\S* (\S+)", self.ask(node, "/metrics"), re.M) for node in nodes)
        return max(map(float, sum(found, [])), default=0)


class ApacheKafka(Cluster):
    """Three KRaft nodes with three copies and min.insync.replicas=2. They use no TLS, and acknowledge without a sync."""

    def __init__(self, directory):
        super().__init__(directory)
        voters = ",".join(f"{node.number}@{node.host}:9094" for node in self.nodes)
        # The load is light, and three optimizing compilers would delay the nodes more than they help.
        java = ["java", *COMPILE_LITTLE, "-XX:-UsePerfData", "-Dorg.slf4j.simpleLogger.showDateTime=true", "-cp", jars()]
        for node in self.nodes:
            node.config.write_text("\n".join([
                "process.roles=broker,controller", f"node.id={node.number}", f"controller.quorum.voters={voters}",
                f"listeners=PLAINTEXT://{node.host}:9092,CONTROLLER://{node.host}:9094", f"advertised.listeners=PLAINTEXT://{node.host}:9092",
                "controller.listener.names=CONTROLLER", "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
                f"log.dirs={node.data}", "default.replication.factor=3", "min.insync.replicas=2", "offsets.topic.num.partitions=4",
                "group.initial.rebalance.delay.ms=0", ""]))
            subprocess.run([*java, "kafka.tools.StorageTool", "format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", node.config],
                           check=True, capture_output=True)
            node.command = [*java, "-Xmx512m", "kafka.Kafka", node.config]

    def kafka_options(self, nodes):
        return {"bootstrap.servers": ",".join(f"{node.host}:9092" for node in nodes), "log_level": 0}

    def is_ready(self, node):
        return b"Kafka Server started" in node.log.read_bytes()[node.log_start:]

    def await_safe_to_stop(self, node, seconds):
        """Returns at once: Kafka has no such check, and all replicas of a new cluster are in sync."""

    def choose_victim(self, topics, leads):
        """Returns the active controller, or another node. Each leads about a third of the partitions."""
        state = json.loads((self.nodes[0].data / "__cluster_metadata-0/quorum-state").read_text())
        leader = self.nodes[state["leaderId"] - 1]
        return leader if leads else self.others(leader)[0]
