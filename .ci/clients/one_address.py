"""An unmodified client that can reach one of three nodes only, and works with topics of all (docs/operating/one_address.md).

The client runs in a network namespace of its own, from which sockets in a folder lead to the first node's ports. First
without access control, while nodes are killed; then with access control, TLS and encryption between nodes.
"""

import asyncio
import fcntl
import json
import os
import pathlib
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

import pulsar

from cluster import BINARY, LocalCluster
from node import free_port


async def copy(reader, writer):
    try:
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()
    except ConnectionError:
        pass
    writer.close()


def forward(start, connect):
    """Runs a server that connects each of its connections to what `connect` returns."""
    async def serve(reader, writer):
        try:
            other_reader, other_writer = await connect()
        except OSError:
            writer.close()
            return
        await asyncio.gather(copy(reader, other_writer), copy(other_reader, writer))

    ready = threading.Event()

    async def run():
        server = await start(serve)
        ready.set()
        await server.serve_forever()

    threading.Thread(target=lambda: asyncio.run(run()), daemon=True).start()
    assert ready.wait(10), "no server"


def let_in(folder, port):
    """Makes a port of this machine a socket in the folder."""
    path = f"{folder}/{port}"
    forward(lambda serve: asyncio.start_unix_server(serve, path), lambda: asyncio.open_connection("127.0.0.1", port))


def enter(folder):
    """In the namespace: makes the sockets in the folder ports again, and nothing else can be reached."""
    with socket.socket() as probe:
        # SIOCSIFFLAGS with IFF_UP and IFF_RUNNING.
        fcntl.ioctl(probe, 0x8914, struct.pack("16sh22x", b"lo", 0x41))
    for path in pathlib.Path(folder).iterdir():
        forward(lambda serve, port=path.name: asyncio.start_server(serve, "127.0.0.1", int(port)),
                lambda path=path: asyncio.open_unix_connection(path))


class Stay(urllib.request.HTTPRedirectHandler):
    """Makes redirections errors: they lead to what cannot be reached."""

    def redirect_request(self, *_):
        return None


def ask(http, path, method="GET", body=None, token=None):
    """Asks the HTTP port of the first node."""
    headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"{http}{path}", data, headers, method=method)
    with urllib.request.build_opener(Stay).open(request, timeout=60) as answer:
        return answer.headers, answer.read()


def client_of(url, patience=60, **options):
    logger = pulsar.FileLogger(pulsar.LoggerLevel.Error, "/dev/null")
    return pulsar.Client(url, logger=logger, operation_timeout_seconds=patience, **options)


def topics_of_brokers(http, token=None):
    """Returns a topic of each broker, by the broker's HTTP URL."""
    found = {}
    for number in range(1000):
        topic = f"one-address-{number}"
        answer = ask(http, f"/lookup/v2/topic/persistent/public/default/{topic}", token=token)[1]
        found.setdefault(json.loads(answer)["httpUrl"], topic)
        if len(found) == 3:
            return found
    raise AssertionError(f"not all brokers get topics: {found}")


def use_topics(client, topics, http, token=None):
    """Publishes, consumes, and asks for statistics and a message."""
    for topic in topics.values():
        consumer = client.subscribe(topic, "s")
        producer = client.create_producer(topic)
        for number in range(20):
            producer.send(b"%d" % number)
        for number in range(20):
            message = consumer.receive(20_000)
            assert message.data() == b"%d" % number, message.data()
        path = f"/admin/v2/persistent/public/default/{topic}"
        stats = json.loads(ask(http, f"{path}/stats", token=token)[1])
        assert stats["msgInCounter"] >= 20 and len(stats["publishers"]) == 1, stats
        headers, body = ask(http, f"{path}/subscription/s/position/1", token=token)
        assert body == b"0" and headers["X-Pulsar-Message-ID"], (headers, body)
        producer.close()
        consumer.unsubscribe()


def open_client(url, http, others, _folder):
    """The client's part without access control."""
    for port in json.loads(others):
        try:
            socket.create_connection(("127.0.0.1", port), timeout=5)
            raise AssertionError(f"port {port} can be reached")
        except ConnectionRefusedError:
            pass
    client = client_of(url)
    topics = topics_of_brokers(http)
    use_topics(client, topics, http)
    broker = next(broker for broker in topics if broker != http)
    # Lookups by HTTP cannot name a tunnel, so the first node relays this client's commands.
    relayed = client_of(http)
    use_topics(relayed, topics, http)
    producers = [one.create_producer(topics[broker], send_timeout_millis=60_000) for one in (client, relayed)]
    for producer in producers:
        producer.send(b"before")
    # The other process kills this broker when it reads the line.
    print(broker, flush=True)
    sys.stdin.readline()
    began = time.monotonic()
    for producer in producers:
        producer.send(b"after")
    relayed.close()
    print(f"  the broker behind the tunnel was killed: {time.monotonic() - began:.1f} s until a receipt", flush=True)
    client.close()


def secured_client(url, http, others, folder):
    """The client's part with access control and TLS."""
    trust = {"tls_trust_certs_file_path": f"{folder}/authority.pem", "tls_validate_hostname": True}
    token = {role: pathlib.Path(f"{folder}/{role}.token").read_text().strip() for role in ("admin", "stranger")}
    ask(http, "/admin/v2/namespaces/public/default/permissions/machine", "POST", ["produce", "consume"], token["admin"])
    client = client_of(url, authentication=pulsar.AuthenticationToken(token["admin"]), **trust)
    topics = topics_of_brokers(http, token["admin"])
    use_topics(client, topics, http, token["admin"])
    client.close()
    relayed = client_of(http, authentication=pulsar.AuthenticationToken(token["admin"]))
    use_topics(relayed, topics, http, token["admin"])
    relayed.close()
    # Clients that name a listener are sent to the broker itself, and can reach the first one only.
    near = next(topic for broker, topic in topics.items() if broker == http)
    far = next(topic for topic in topics.values() if topic != near)
    for listener, topic, works in ("direct", near, True), ("direct", far, False), ("unknown", near, False):
        client = client_of(url, 3, authentication=pulsar.AuthenticationToken(token["admin"]), listener_name=listener, **trust)
        try:
            client.create_producer(topic)
            assert works, f"{topic} can be reached through listener {listener}"
        except pulsar.PulsarException as error:
            assert not works, (listener, topic, error)
        client.close()
    stranger = client_of(url, authentication=pulsar.AuthenticationToken(token["stranger"]), **trust)
    for topic in topics.values():
        try:
            stranger.create_producer(topic)
            raise AssertionError("a stranger may publish")
        except pulsar.AuthorizationError:
            pass
    stranger.close()
    # The certificate is shown to the first node only, and proves the role to all.
    certificate = pulsar.AuthenticationTLS(f"{folder}/machine.pem", f"{folder}/machine.key")
    machine = client_of(url, authentication=certificate, **trust)
    use_topics(machine, topics, http, token["admin"])
    machine.close()


def hidden(part, url, http, others, folder, sockets):
    """Starts a part of this file where only these sockets lead out."""
    command = ["unshare", "--map-root-user", "--net", sys.executable, __file__, part, url, http, json.dumps(others),
               str(folder), sockets]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def finish(client):
    output, _ = client.communicate(timeout=300)
    print(output, end="", flush=True)
    assert client.returncode == 0, "the client failed"


def restart(cluster):
    """Starts all nodes again, with their new files and the variables of this process."""
    for node in cluster.nodes:
        node.kill()
    for ready in [node.begin() for node in cluster.nodes]:
        ready()


def secure(cluster, folder):
    """Restarts all nodes with access control, TLS for clients, and encryption between nodes."""
    def seawall(*words):
        done = subprocess.run([BINARY, *words], capture_output=True, text=True, timeout=60)
        assert done.returncode == 0, (words, done.stderr)

    seawall("certificates", "init", "--directory", folder)
    seawall("certificates", "node", "--directory", folder, "--name", "node", "--host", "localhost", "--host", "127.0.0.1")
    seawall("certificates", "client", "--directory", folder, "--name", "machine")
    seawall("tokens", "create-key", "--output", f"{folder}/token.key")
    for role in ("admin", "stranger"):
        seawall("tokens", "create", "--key", f"{folder}/token.key", "--role", role, "--output", f"{folder}/{role}.token")
    ports = []
    for node in cluster.nodes:
        ports.append(free_port())
        file = node.folder / "seawall.toml"
        listener = f'[pulsar]\nlisteners = ["direct:pulsar+ssl://localhost:{ports[-1]}"]'
        file.write_text(f"""{file.read_text().replace("[pulsar]", listener)}
[access]
enabled = true
token_keys = "{folder}/token.key"
superusers = ["admin"]
[tls]
certificate = "{folder}/node.pem"
key = "{folder}/node.key"
client_authorities = "{folder}/authority.pem"
pulsar_port = {ports[-1]}
http_port = 0
grpc_port = 0
kafka_port = 0
[nodes]
certificate = "{folder}/node.pem"
key = "{folder}/node.key"
authorities = "{folder}/authority.pem"
""")
    restart(cluster)
    return ports


def refuse_relay(node, folder):
    """A client with a valid login asks for addresses that are no brokers."""
    text = lambda number, value: bytes([number << 3 | 2, len(value)]) + value
    token = pathlib.Path(f"{folder}/stranger.token").read_bytes().strip()
    for target in (b"169.254.169.254:80", node.http.removeprefix("http://").encode()):
        data = b"\x1a" + bytes([len(token) & 127 | 128, len(token) >> 7]) + token
        connect = text(1, b"test") + data + text(5, b"token") + text(6, target)
        command = b"\x08\x02\x12" + bytes([len(connect) & 127 | 128, len(connect) >> 7]) + connect
        frame = struct.pack(">II", len(command) + 4, len(command)) + command
        with socket.create_connection(("127.0.0.1", int(node.pulsar.rsplit(":")[-1])), timeout=20) as connection:
            connection.sendall(frame)
            answer = b""
            while more := connection.recv(4096):
                answer += more
        assert b"no broker is registered" in answer, answer
        lines = [line for line in (node.folder / "log").read_text().splitlines() if "audit" in line]
        assert any(target.decode() in line and "stranger" in line for line in lines), lines


def main():
    os.environ |= {"SEAWALL_PULSAR_TUNNEL": "true", "SEAWALL_BROKER_BUNDLES": "64"}
    with tempfile.TemporaryDirectory() as folder, LocalCluster(f"{folder}/cluster") as cluster:
        restart(cluster)
        first, *others = cluster.nodes
        port = lambda url: int(url.rsplit(":")[-1])
        hidden_ports = [port(url) for node in others for url in (node.pulsar, node.http)]
        sockets, security = f"{folder}/sockets", f"{folder}/security"
        os.mkdir(sockets)
        for url in (first.pulsar, first.http):
            let_in(sockets, port(url))
        client = hidden("open_client", first.pulsar, first.http, hidden_ports, security, sockets)
        broker = client.stdout.readline().strip()
        victim = next(node for node in others if node.http == broker)
        victim.kill()
        client.stdin.write("killed\n")
        finish(client)
        victim.start()
        tls, *_ = secure(cluster, security)
        let_in(sockets, tls)
        finish(hidden("secured_client", f"pulsar+ssl://localhost:{tls}", first.http, hidden_ports, security, sockets))
        refuse_relay(first, security)
    print("one address: topics of all brokers through the first one, with access control and TLS, and no open relay")


if __name__ == "__main__":
    if len(sys.argv) > 1:
        part, *arguments, sockets = sys.argv[1:]
        enter(sockets)
        globals()[part](*arguments)
    else:
        main()
