"""Runs 46 commands of the unmodified `pulsar-admin` against one node, and checks what they print and change.

Usage: admin_commands.py [GROUP...], for example `admin_commands.py brokers tenants`; all groups without arguments.
Needs the jar files of `java/admin.xml` in target/java-admin.
"""

import json
import os
import re
import subprocess
import sys
import tempfile

import pulsar

from common import Node, admin, connect

NAMESPACE = "/admin/v2/namespaces/public/default"
TOPIC = "persistent://public/default/pa1"
PARTITIONED = "persistent://public/default/pa2"
SUBSCRIPTION = f"{TOPIC} -s s1"

# A command, a pattern of what it prints, and, where it changes something, a path of the admin API with a pattern of
# the answer afterwards.
COMMANDS = [
    ("brokers healthcheck", "^ok"),
    ("brokers list standalone", r"^127\.0\.0\.1:\d+"),
    ("brokers leader-broker", '"serviceUrl"'),
    ("brokers version", r"^\d+\.\d+"),
    ("clusters list", "^standalone"),
    ("clusters get standalone", '"brokerServiceUrl"'),
    ("tenants list", "^public$"),
    ("tenants create acme", "", "/admin/v2/tenants", '"acme"'),
    ("namespaces list public", "^public/default$"),
    ("namespaces create public/ns1", "", "/admin/v2/namespaces/public", '"public/ns1"'),
    ("namespaces policies public/default", '"numBundles"'),
    ("namespaces set-retention public/default --size 100M --time 1h", "",
     f"{NAMESPACE}/retention", '"retentionSizeInMB": 100, "retentionTimeInMinutes": 60'),
    ("namespaces set-message-ttl public/default --messageTTL 60", "", f"{NAMESPACE}/messageTTL", "^60$"),
    ("namespaces set-deduplication public/default --enable", "", f"{NAMESPACE}/deduplication", "true"),
    ("namespaces set-backlog-quota public/default --limit 10M --policy producer_exception", "",
     f"{NAMESPACE}/backlogQuotaMap", "producer_exception"),
    ("namespaces grant-permission public/default --role r --actions produce", ""),
    ("namespaces bundles public/default", '"boundaries"'),
    ("namespaces unload public/default", ""),
    (f"topics create {TOPIC}", "", "/admin/v2/persistent/public/default", TOPIC),
    (f"topics create-partitioned-topic {PARTITIONED} -p 3", "", "pa2/partitions", '"partitions": 3'),
    (f"topics update-partitioned-topic {PARTITIONED} -p 4", "", "pa2/partitions", '"partitions": 4'),
    ("topics list-partitioned-topics public/default", f"^{PARTITIONED}$"),
    (f"topics get-partitioned-topic-metadata {PARTITIONED}", '"partitions" : 4'),
    (f"topics partitioned-stats {PARTITIONED}", '"partitions" : 4'),
    (f"topics partitioned-lookup {PARTITIONED}", "pa2-partition-3 +pulsar://"),
    (f"topics delete-partitioned-topic {PARTITIONED}", "", "/admin/v2/persistent/public/default/partitioned", r"^\[\]"),
    (f"topics lookup {TOPIC}", "^pulsar://"),
    (f"topics bundle-range {TOPIC}", "^0x[0-9a-f]{8}_0x[0-9a-f]{8}"),
    (f"topics create-subscription {SUBSCRIPTION}", "", "pa1/subscriptions", '"s1"'),
    (f"topics subscriptions {TOPIC}", "^s1$"),
    (f"topics stats {TOPIC}", '"msgBacklog" : 3'),
    (f"topics stats-internal {TOPIC}", '"numberOfEntries" : 3'),
    (f"topics info-internal {TOPIC}", '"ledgers"'),
    (f"topics last-message-id {TOPIC}", '"entryId" : 2'),
    (f"topics peek-messages {SUBSCRIPTION} -n 1", r"\|m0 +\|"),
    (f"topics reset-cursor {SUBSCRIPTION} -t 1h", "", "pa1/stats", '"msgBacklog": 3'),
    (f"topics skip {SUBSCRIPTION} -n 1", "", "pa1/stats", '"msgBacklog": 2'),
    (f"topics clear-backlog {SUBSCRIPTION}", "", "pa1/stats", '"msgBacklog": 0'),
    (f"topics expire-messages {SUBSCRIPTION} -t 10", ""),
    (f"topics unsubscribe {SUBSCRIPTION}", "", "pa1/subscriptions", r"^\[\]"),
    (f"topics compact {TOPIC}", "compaction requested", "pa1/compaction", "RUNNING|SUCCESS"),
    (f"topics terminate {TOPIC}", r"terminated at \d+:2"),
    (f"topics unload {TOPIC}", "", "pa1/internalStats", '"numberOfEntries": 3'),
    (f"topics delete {TOPIC}", "", "/admin/v2/persistent/public/default", r"^\[\]"),
    (f"schemas get {TOPIC}", '"type": "STRING"'),
    ("bookies list-bookies", '"bookieId"'),
]
# Permissions can be granted only with access control, as in Pulsar.
ACCESS = {"SEAWALL_ACCESS_ENABLED": "true", "SEAWALL_ACCESS_ANONYMOUS_ROLE": "anonymous", "SEAWALL_ACCESS_SUPERUSERS": "anonymous"}


def publish(node, schema=pulsar.schema.BytesSchema(), messages=()):
    client = connect(node.service_url)
    producer = client.create_producer(TOPIC, schema=schema)
    for message in messages:
        producer.send(message)
    client.close()


def problem(node, command, printed, path=None, answer=None):
    """Runs a command. Returns what is wrong with its exit code, output or effect, or None."""
    tool = "org.apache.pulsar.admin.cli.PulsarAdminTool"
    java = ["java", "-XX:TieredStopAtLevel=1", "-cp", "target/java-admin/*", tool, "/dev/null"]
    done = subprocess.run(
        [*java, "--admin-url", node.admin_url, *command.split()], capture_output=True, text=True, timeout=120)
    if done.returncode:
        return f"exit code {done.returncode}: {done.stderr.strip().splitlines()[-1:]}"
    if not re.search(printed, done.stdout + done.stderr, re.M):
        return f"printed {done.stdout!r}"
    found = json.dumps(admin(node, "GET", path)) if path else ""
    if path and not re.search(answer, found):
        return f"afterwards, {path} answers {found}"
    return None


def main():
    groups = sys.argv[1:]
    problems = 0
    key = tempfile.NamedTemporaryFile(buffering=0)
    key.write(os.urandom(32).hex().encode())
    os.environ.update(ACCESS, SEAWALL_ACCESS_TOKEN_KEYS=key.name)
    with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node") as node:
        commands = [row for row in COMMANDS if not groups or row[0].split()[0] in groups]
        for command, *expected in commands:
            if command.startswith("topics stats "):
                publish(node, messages=[b"m0", b"m1", b"m2"])
            if command.startswith("schemas get"):
                publish(node, pulsar.schema.StringSchema())
            found = problem(node, command, *expected)
            problems += found is not None
            print(f"  {command}: {found or 'ok'}", flush=True)
        node.stop()
    assert not problems, f"{problems} of {len(commands)} commands failed"
    print(f"admin commands: ok, {len(commands)} commands")


main()
