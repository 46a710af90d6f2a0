"""Credentials and settings of a secured cluster: TLS and tokens for clients, and certificates between nodes.

    security = Security(directory)
    settings = security.node("a", "10.0.0.1")
    file.write_text(own_settings + toml(settings))        # or: env=os.environ | variables(settings)
    pulsar.Client(pulsar_url(["10.0.0.1"]), **security.pulsar_options())
    Producer(security.kafka_options(["10.0.0.1"]))
    security.request(f"{admin_url('10.0.0.1')}/admin/v2/tenants")
"""

import json
import os
import pathlib
import ssl
import subprocess
import urllib.error
import urllib.request

BINARY = os.environ.get("SEAWALL_BINARY", "target/release/seawall")
SUPERUSER = "admin"
# The default ports with TLS.
PULSAR_PORT, HTTP_PORT, KAFKA_PORT = 6651, 8443, 9093


def pulsar_url(hosts):
    return "pulsar+ssl://" + ",".join(f"{host}:{PULSAR_PORT}" for host in hosts)


def admin_url(host):
    return f"https://{host}:{HTTP_PORT}"


def toml(settings):
    """Returns the text of a configuration file. Keys are written "section.key", or "key" outside of sections."""
    sections = {"": ""}
    for name, value in settings.items():
        section, _, key = name.rpartition(".")
        sections[section] = sections.get(section, f"[{section}]\n") + f"{key} = {json.dumps(value)}\n"
    return "".join(sections.values())


def variables(settings):
    """Returns the same settings as environment variables, which override a configuration file."""
    def text(value):
        return ",".join(value) if isinstance(value, list) else value if isinstance(value, str) else json.dumps(value)

    return {f"SEAWALL_{name.replace('.', '_').upper()}": text(value) for name, value in settings.items()}


class KeepCredentials(urllib.request.HTTPRedirectHandler):
    """A handler that follows a redirect to the owner of a topic with the same method, body and token."""

    def redirect_request(self, request, _file, _code, _message, _headers, url):
        return urllib.request.Request(url, request.data, request.headers, method=request.get_method())


class Security:
    """A directory with a certificate authority, a key for tokens, and a superuser's token. Existing files are reused."""

    def __init__(self, directory, binary=BINARY):
        self.directory, self.binary = pathlib.Path(directory).resolve(), binary
        self.authority, self.token_key = str(self.directory / "authority.pem"), str(self.directory / "token.key")
        self.token_file = str(self.directory / f"{SUPERUSER}.token")
        if not os.path.exists(self.token_file):
            self._run("certificates", "init", "--directory", self.directory)
            self._run("tokens", "create-key", "--output", self.token_key)
            self._run("tokens", "create", "--key", self.token_key, "--role", SUPERUSER, "--output", self.token_file)
        self.token = pathlib.Path(self.token_file).read_text().strip()
        self.context = ssl.create_default_context(cafile=self.authority)
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.context), KeepCredentials)

    def _run(self, *words):
        done = subprocess.run([self.binary, *words], capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, (words, done.stderr)

    def node(self, name, *hosts):
        """Creates the certificate of a node unless it exists. Returns the node's settings."""
        certificate, key = str(self.directory / f"{name}.pem"), str(self.directory / f"{name}.key")
        if not os.path.exists(certificate):
            self._run("certificates", "node", "--directory", self.directory, "--name", name, *(f"--host={host}" for host in hosts))
        return {
            "access.enabled": True, "access.token_keys": self.token_key, "access.superusers": [SUPERUSER],
            "tls.certificate": certificate, "tls.key": key,
            "nodes.certificate": certificate, "nodes.key": key, "nodes.authorities": self.authority,
        }

    def command_variables(self):
        """Returns the environment variables with which `seawall admin`, `produce` and `consume` log in."""
        return {"SEAWALL_CA": self.authority, "SEAWALL_TOKEN_FILE": self.token_file}

    def pulsar_options(self):
        """Returns the keyword arguments of `pulsar.Client`."""
        import pulsar  # slow, and not needed by every user of this module

        return {"authentication": pulsar.AuthenticationToken(self.token), "tls_trust_certs_file_path": self.authority}

    def kafka_options(self, hosts):
        """Returns the configuration of a librdkafka client."""
        return {
            "bootstrap.servers": ",".join(f"{host}:{KAFKA_PORT}" for host in hosts), "security.protocol": "SASL_SSL",
            "ssl.ca.location": self.authority, "sasl.mechanism": "PLAIN", "sasl.username": "token", "sasl.password": self.token,
        }

    def request(self, url, method="GET", body=None, timeout=30):
        """Sends an HTTP request as the superuser. Returns the status, and the body, parsed if it is JSON.

        Raises OSError if no response arrives.
        """
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        request = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), headers, method=method)
        try:
            response = self._opener.open(request, timeout=timeout)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            text = response.read().decode(errors="replace")
            return response.status, json.loads(text) if text and "json" in response.headers.get("Content-Type", "") else text
