"""Access control and TLS with an unmodified client: a node that secures itself, tokens, permissions and quotas made with
the command line, and the console's login."""

import base64
import http.cookiejar
import json
import os
import pathlib
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
import warnings

import pulsar

from node import BINARY, Node, free_port

PORTS = {f"SEAWALL_TLS_{name}_PORT": str(free_port()) for name in ("PULSAR", "HTTP", "GRPC")}
TOPIC = "persistent://public/default/secured"


def seawall(security, *words, token="admin.token"):
    """Runs a command as a client. Returns its output."""
    files = {"SEAWALL_CA": f"{security}/authority.pem", "SEAWALL_TOKEN_FILE": f"{security}/{token}"}
    admin = {"SEAWALL_ADMIN_URL": f"https://localhost:{PORTS['SEAWALL_TLS_HTTP_PORT']}"}
    done = subprocess.run([BINARY, *words], capture_output=True, text=True, timeout=60, env=os.environ | files | admin)
    assert done.returncode == 0, (words, done.stdout, done.stderr)
    return done.stdout


def client(security, token=None, tls=True, node=None):
    """Returns a client with the token in this file."""
    authentication = pulsar.AuthenticationToken(open(f"{security}/{token}").read()) if token else None
    url = f"pulsar+ssl://localhost:{PORTS['SEAWALL_TLS_PULSAR_PORT']}" if tls else node.service_url
    return pulsar.Client(url, authentication=authentication, tls_trust_certs_file_path=f"{security}/authority.pem",
                         operation_timeout_seconds=10, logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error))


def refuses(action):
    """Checks that a call ends with an error about credentials or rights."""
    try:
        action()
    except (pulsar.AuthorizationError, pulsar.AuthenticationError):
        return
    raise AssertionError("not refused")


def check_roles(node, security):
    for role in ("writer", "reader"):
        seawall(security, "tokens", "create", "--key", f"{security}/token.key", "--role", role, "--expires", "1h",
                "--output", f"{security}/{role}.token")
    refuses(lambda: client(security, "writer.token").create_producer(TOPIC))
    for role, action in (("writer", "produce"), ("reader", "consume")):
        seawall(security, "admin", "namespaces", "grant-permission", "public/default", "--role", role, "--actions", action)
    writer, reader = client(security, "writer.token"), client(security, "reader.token", tls=False, node=node)
    consumer = reader.subscribe(TOPIC, "s")
    writer.create_producer(TOPIC).send(b"hello")
    assert consumer.receive(10_000).data() == b"hello"
    refuses(lambda: writer.subscribe(TOPIC, "s2"))
    refuses(lambda: reader.create_producer(TOPIC))
    refuses(lambda: client(security, tls=False, node=node).create_producer(TOPIC))
    writer.close()
    reader.close()


def check_audit(node, security):
    """Refusals before any request, and changes, are in the log at its default level."""
    seawall(security, "certificates", "init", "--directory", f"{security}/foreign")
    seawall(security, "certificates", "client", "--directory", f"{security}/foreign", "--name", "admin")
    for case in "TLS 1.1", "foreign certificate", "other name":
        context = ssl.create_default_context(cafile=f"{security}/authority.pem")
        context.check_hostname = False
        if case == "TLS 1.1":
            warnings.simplefilter("ignore", DeprecationWarning)
            context.set_ciphers("DEFAULT:@SECLEVEL=0")
            context.minimum_version = context.maximum_version = ssl.TLSVersion.TLSv1_1
        if case == "foreign certificate":
            context.load_cert_chain(f"{security}/foreign/admin.pem", f"{security}/foreign/admin.key")
        with socket.create_connection(("localhost", PORTS["SEAWALL_TLS_PULSAR_PORT"]), timeout=10) as plain:
            try:
                context.wrap_socket(plain, server_hostname="other.test" if case == "other name" else "localhost").recv(1)
                raise AssertionError(f"accepted: {case}")
            except (ssl.SSLError, ConnectionError):
                pass
    header, claims = (base64.urlsafe_b64encode(part).decode().rstrip("=") for part in (b'{"alg":"none"}', b'{"sub":"admin"}'))
    pathlib.Path(f"{security}/unsigned.token").write_text(f"{header}.{claims}.")
    refuses(lambda: client(security, "unsigned.token").create_producer(TOPIC))
    wanted = {'operation="TLS"': 3, 'operation="Login"': 2, 'allowed role="admin"': 2}
    for _ in range(100):
        log = pathlib.Path(f"{node.folder}.log").read_text()
        if all(log.count(words) >= count for words, count in wanted.items()):
            return
        time.sleep(0.1)
    raise AssertionError(log)


def check_profiles(folder, security):
    """Our own commands log in at all three ports with every kind of credentials."""
    seawall(security, "certificates", "client", "--directory", security, "--name", "admin")
    pulsar_port, http_port, grpc_port = PORTS.values()
    common = (f"url = 'pulsar+ssl://localhost:{pulsar_port}'\nadmin_url = 'https://localhost:{http_port}'\n"
              f"grpc = 'localhost:{grpc_port}'\nca = '{security}/authority.pem'")
    logins = {
        "token": f"token_file = '{security}/admin.token'",
        "command": f"token_command = ['cat', '{security}/admin.token']",
        "password": "password_file = 'password'",
        "certificate": f"client_certificate = '{security}/admin.pem'\nclient_key = '{security}/admin.key'",
        "nothing": "",
    }
    home = pathlib.Path(folder, "seawall")
    home.mkdir()
    (home / "password").write_text("admin:secret\n")
    (home / "profiles.toml").write_text("".join(f"[{name}]\n{common}\n{login}\n" for name, login in logins.items()))
    for name in logins:
        for command in "produce profiles -m hello", "admin tenants list", "append profiles-stream -m hello":
            done = subprocess.run([BINARY, *command.split(), "--profile", name], capture_output=True, text=True,
                                  timeout=60, env=os.environ | {"XDG_CONFIG_HOME": folder})
            assert (done.returncode == 0) == (name != "nothing"), (name, command, done.stderr)


def check_backup(security):
    """A backup contains the cluster's secret, so only superusers get one."""
    backup = ["admin", "metadata", "backup", f"{security}/backup"]
    seawall(security, *backup)
    assert os.stat(backup[-1]).st_mode & 0o77 == 0, "others can read the backup"
    try:
        seawall(security, *backup, token="writer.token")
    except AssertionError as error:
        assert "no superuser" in str(error), error
    else:
        raise AssertionError("a producer got a backup")


def check_quota(security):
    admin = client(security, "admin.token")
    producer = admin.create_producer(TOPIC)
    seawall(security, "admin", "tenants", "set-quota", "public", "--producers", "1", "--stored-bytes", "10G")
    try:
        admin.create_producer(TOPIC)
        raise AssertionError("a second producer was admitted")
    except pulsar.ProducerBusy:
        pass
    assert '"producers": 1' in seawall(security, "admin", "tenants", "usage", "public")
    seawall(security, "admin", "tenants", "remove-quota", "public")
    admin.create_producer(TOPIC)
    producer.send(b"still connected")
    admin.close()


def check_console(security):
    """Logs in as the console's page does. The cookie must be of no use without the console's header."""
    cookies = urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar())
    context = ssl.create_default_context(cafile=f"{security}/authority.pem")
    browser = urllib.request.build_opener(cookies, urllib.request.HTTPSHandler(context=context))

    def status(method, path, body=None, header=True):
        headers = {"Content-Type": "application/json"} | ({"X-Seawall-Console": "1"} if header else {})
        data = None if body is None else json.dumps(body).encode()
        url = f"https://localhost:{PORTS['SEAWALL_TLS_HTTP_PORT']}{path}"
        try:
            return browser.open(urllib.request.Request(url, data, headers, method=method)).status
        except urllib.error.HTTPError as error:
            return error.code

    assert status("GET", "/console/") == 200
    assert status("GET", "/admin/v2/tenants") == 401
    assert status("POST", "/console/login", {"token": "wrong"}) == 401
    token = open(f"{security}/admin.token").read()
    assert status("POST", "/console/login", {"token": token}, header=False) == 403
    assert status("POST", "/console/login", {"token": token}) == 204
    assert status("GET", "/admin/v2/tenants") == 200
    assert status("GET", "/admin/v2/tenants", header=False) == 401
    assert status("POST", "/console/logout") == 204
    assert status("GET", "/admin/v2/tenants") == 401


def main():
    passwords = tempfile.NamedTemporaryFile(buffering=0)
    passwords.write(b"admin:$apr1$yBjHGQDG$cGWkrH/.gbtEjqH52VuZ2/\n")  # "secret"
    os.environ.update(PORTS, SEAWALL_ACCESS_PASSWORD_FILE=passwords.name, SEAWALL_TLS_REFUSE_OTHER_NAMES="true")
    with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node", options=["--secure"]) as node:
        security = f"{folder}/node/security"
        check_roles(node, security)
        check_backup(security)
        check_quota(security)
        check_console(security)
        check_audit(node, security)
        check_profiles(folder, security)
        node.stop()
        forgotten = subprocess.run([BINARY, "standalone", "--data", node.folder], capture_output=True, text=True, timeout=60)
        assert "was served with --secure" in forgotten.stderr, forgotten
    print("access control: tokens, permissions, quotas, TLS and the console's login work", flush=True)


if __name__ == "__main__":
    main()
