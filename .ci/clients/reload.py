"""SIGHUP reloads certificates, keys and passwords, keeps the old ones if the new are bad, and ends no node."""

import base64
import os
import pathlib
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

from cluster import BINARY, LocalCluster, wait_for_ready
from kafka_kit import until
from node import free_port
from secured import Security, toml

HOST = "127.0.0.1"
CLIENTS, NODES, KEYS = "TLS certificates", "node certificates", "token keys, passwords and revoked tokens"
SAME, NEW, REFUSED = "reloaded without a change", "reloaded: the new content", "not reloaded"
PASSWORD = "$apr1$yBjHGQDG$cGWkrH/.gbtEjqH52VuZ2/"  # "secret"


def seawall(*words):
    subprocess.run([BINARY, *map(str, words)], check=True, stdout=subprocess.DEVNULL)


class Process:
    """A secured node that reads its settings from a pipe, so that it receives SIGHUP before it has read any file."""

    def __init__(self, directory, command, settings):
        self.security, self.log = Security(directory / "pki"), directory / "log"
        self.pki, self.https, self.rpc = self.security.directory, free_port(), free_port()
        (self.pki / "passwords").write_text(f"ann:{PASSWORD}\n")
        settings = {
            **self.security.node("node", HOST), "data": str(directory / "data"), "access.password_file": str(self.pki / "passwords"),
            **{f"{name}.port": 0 for name in ("pulsar", "http", "grpc", "kafka")},
            **{f"tls.{name}_port": free_port() for name in ("pulsar", "grpc", "kafka")}, "tls.http_port": self.https, **settings(self)}
        self.sources, self.seen = [CLIENTS, KEYS] + [NODES] * bool(settings["nodes.certificate"]), 0
        pipe = directory / "seawall.toml"
        os.mkfifo(pipe)
        # Repeats are not summarised if the filter has a debug level.
        command = [BINARY, "--log", "info,unused=debug", command, "--config", pipe]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=open(self.log, "w"), text=True)
        with open(pipe, "w") as writing:
            self.process.send_signal(signal.SIGHUP)
            self.wait_for(lambda text: "SIGHUP" in text)
            writing.write(toml(settings))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def wait_for(self, is_logged, start=0):
        def check():
            assert self.process.poll() is None, f"the node ended with {self.process.returncode}:\n{self.log.read_text()}"
            return is_logged(self.log.read_text()[start:])

        until(check, self.log.read_text, pause=0.02)

    def reload(self, expected):
        """Sends SIGHUP, and waits for these results by source. A regular look at the files may have had them first."""
        def has(text, source, result=""):
            return any(result in line and f'source="{source}"' in line for line in text.splitlines())

        def is_done(text):
            answered = all(has(text.partition("SIGHUP")[2], source) for source in self.sources)
            return answered and all(has(text, *pair) for pair in expected.items())

        self.process.send_signal(signal.SIGHUP)
        self.wait_for(is_done, self.seen)
        self.seen = len(self.log.read_text())

    def certificate(self, port):
        context = ssl.create_default_context(cafile=self.security.authority)
        context.load_cert_chain(self.pki / "probe.pem", self.pki / "probe.key")
        with context.wrap_socket(socket.create_connection((HOST, port), timeout=60), server_hostname=HOST) as stream:
            return stream.getpeercert(binary_form=True)

    def accepts(self, authorization):
        request = urllib.request.Request(f"https://{HOST}:{self.https}/metrics", headers={"Authorization": authorization})
        handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.security.context)
        try:
            return urllib.request.build_opener(*handlers).open(request, timeout=60).status == 200
        except urllib.error.HTTPError as error:
            assert error.code == 401, error
            return False

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        assert self.process.wait(60) == 0, self.log.read_text()


def check_certificates(node, ports):
    pki, everywhere = node.pki, lambda result: dict.fromkeys(ports, result)
    served = lambda: {node.certificate(port) for port in ports.values()}
    create = lambda directory, *more: seawall("certificates", "node", "--directory", directory, "--name", "node", "--host", HOST, *more)
    install = lambda directory: [shutil.copy(directory / name, pki) for name in ("node.pem", "node.key")]
    node.security.node("probe", HOST)
    node.seen = len(node.log.read_text())
    node.reload(everywhere(SAME))
    create(pki)
    new = {ssl.PEM_cert_to_DER_cert((pki / "node.pem").read_text())}
    node.reload(everywhere(NEW))
    assert served() == new
    for damage in (lambda: shutil.copy(pki / "probe.key", pki / "node.key"), lambda: (pki / "node.pem").write_text("nothing"),
                   (pki / "node.pem").unlink):
        damage()
        node.reload(everywhere(REFUSED))
        assert served() == new
    # It is put in place only when it has expired.
    shutil.copytree(pki, pki.with_name("expired"))
    create(pki.with_name("expired"), "--expires", "0s")
    time.sleep(1.1)
    install(pki.with_name("expired"))
    node.reload(everywhere(REFUSED))
    assert served() == new
    if NODES in ports:
        seawall("certificates", "init", "--directory", pki / "foreign")
        create(pki / "foreign")
        install(pki / "foreign")
        node.reload({NODES: REFUSED, CLIENTS: NEW})
        assert {node.certificate(ports[NODES])} == new
    create(pki)
    node.reload(everywhere(NEW))


def check_keys(node):
    pki, basic = node.pki, lambda name: "Basic " + base64.b64encode(f"{name}:secret".encode()).decode()
    seawall("tokens", "create-key", "--output", pki / "new.key")
    seawall("tokens", "create", "--key", pki / "new.key", "--role", "admin", "--output", pki / "new.token")
    logins = f"Bearer {node.security.token}", basic("ann"), f"Bearer {(pki / 'new.token').read_text().strip()}", basic("bob")
    assert list(map(node.accepts, logins)) == [True, True, False, False]
    shutil.copy(pki / "new.key", pki / "token.key")
    (pki / "passwords").write_text(f"bob:{PASSWORD}\n")
    node.reload({KEYS: NEW})
    assert list(map(node.accepts, logins)) == [False, False, True, True]
    (pki / "token.key").write_text("")
    node.reload({KEYS: REFUSED})
    assert list(map(node.accepts, logins)) == [False, False, True, True]


def check_standalone(directory):
    no_node_certificate = lambda _: {f"nodes.{name}": "" for name in ("certificate", "key", "authorities")}
    with Process(directory, "standalone", no_node_certificate) as node:
        wait_for_ready(node.process, node.log.read_text)
        check_certificates(node, {CLIENTS: node.https})
        check_keys(node)
        node.stop()


def check_server(directory):
    """The node waits for two other founders, so it is starting all the time."""
    def settings(node):
        addresses = [f"{HOST}:{port}" for port in (node.rpc, free_port(), free_port())]
        return {"roles": ["metadata", "bookie", "broker"], "rpc.port": node.rpc, "rpc.advertised": addresses[0], "metadata.member": 1,
                "metadata.addresses": addresses, "metadata.founders": [f"{number}@{at}" for number, at in enumerate(addresses, 1)]}

    with Process(directory, "server", settings) as node:
        node.wait_for(lambda text: "the first start waits for this metadata member" in text)
        check_certificates(node, {CLIENTS: node.https, NODES: node.rpc})
        node.stop()


def check_local_cluster(directory):
    with LocalCluster(directory, nodes=2) as cluster:
        cluster.process.send_signal(signal.SIGHUP)
        for node in cluster.nodes:
            until(lambda: "SIGHUP" in (node.folder / "log").read_text(), node.last_log)
        assert cluster.process.poll() is None and len(cluster.running()) == 2


def main():
    for check in (check_standalone, check_server, check_local_cluster):
        with tempfile.TemporaryDirectory() as directory:
            check(pathlib.Path(directory))
    print("reload: ok")


if __name__ == "__main__":
    main()
