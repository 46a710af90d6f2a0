"""Checks what `assemble` made, with what `tools` installed: installs it, runs nodes from it as its users would, and validates what describes it."""

import ctypes
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import tomllib

import kubernetes_validate
import yaml

PACKAGE = pathlib.Path("target/package").absolute()
DIST = PACKAGE / "dist"
DEBIAN = PACKAGE / "tools/debian"
DEPLOY = pathlib.Path("docs/operating/deploy")
VERSION = tomllib.loads(pathlib.Path("Cargo.toml").read_text())["package"]["version"]
USER = 10001
NETWORK_NAMESPACE = 0x40000000  # CLONE_NEWNET
START_SECONDS = 60
# No variable of the caller reaches a node.
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin"}
# Ten times the exposure that `systemd-analyze security` may find.
EXPOSURE_MAX = 20


def run(*command, **options):
    """Returns the output of a command, which must succeed."""
    done = subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          **options)
    assert done.returncode == 0, f"{' '.join(map(str, command))}: {done.returncode}\n{done.stdout}"
    return done.stdout


def in_root(root, user=0):
    """Returns the start of a command that runs in another root directory."""
    return ["chroot", f"--userspec={user}:{user}", root]


def serve(root, user, command, data):
    """Starts a node as a service manager does, uses it with what its first start created, and stops it."""
    path = root / "notify"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as states:
        states.bind(str(path))
        path.chmod(0o777)
        states.settimeout(START_SECONDS)
        node = subprocess.Popen([*in_root(root, user), *command], env={**ENVIRONMENT, "NOTIFY_SOCKET": "/notify"},
                                stdout=subprocess.DEVNULL)
        try:
            assert states.recv(100) == b"READY=1"
            client = [*in_root(root, user), "seawall"]
            login = ["--ca", f"{data}/security/authority.pem", "--token-file", f"{data}/security/admin.token"]
            run(*client, "admin", "health", env=ENVIRONMENT)
            run(*client, "produce", "t", "-m", "hello", "--url", "pulsar+ssl://localhost:6651", *login,
                env=ENVIRONMENT)
            for kafka_port in 9092, 9093:
                socket.create_connection(("127.0.0.1", kafka_port)).close()
            node.send_signal(signal.SIGTERM)
            assert states.recv(100) == b"STOPPING=1"
            assert node.wait(START_SECONDS) == 0
        finally:
            node.kill()
            path.unlink()


def program():
    assert "NEEDED" not in run("readelf", "--dynamic", PACKAGE / "seawall")
    for path in (PACKAGE / "files/completions").iterdir():
        shell = {"_seawall": "zsh", "seawall": "bash", "seawall.fish": "fish"}[path.name]
        if shutil.which(shell):
            run(shell, "-n", path)


def image():
    folder = PACKAGE / "image"
    config = json.loads(run("skopeo", "inspect", "--config", f"oci:{folder}/oci:{VERSION}"))["config"]
    assert config["User"] == f"{USER}:{USER}", config
    assert set(config["ExposedPorts"]) == {f"{port}/tcp" for port in (6650, 6651, 8080, 8443, 9090, 9091, 9092, 9093)}, config
    assert json.loads(run("skopeo", "inspect", "--config", f"docker-archive:{folder}/image.tar"))["config"] == config
    shutil.rmtree(folder / "unpacked", ignore_errors=True)
    run("umoci", "unpack", "--image", f"{folder}/oci:{VERSION}", folder / "unpacked")
    root = folder / "unpacked/rootfs"
    (root / "etc").mkdir()
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n")  # as every container has it
    serve(root, USER, config["Entrypoint"] + config["Cmd"], "/data")


def files(root):
    """Returns the files of a system, without state of the package manager and backups of the list of users."""
    found = run("find", root, "-xdev", "-not", "-path", f"{root}/var/*", "-not", "-path", f"{root}/etc/*-")
    return set(found.splitlines())


def debian():
    package, = DIST.glob("*.deb")
    print(run("lintian", "--allow-root", "--fail-on", "error", package), end="")
    before = files(DEBIAN)
    shutil.copy(package, DEBIAN / "seawall.deb")
    try:
        run(*in_root(DEBIAN), "dpkg", "--install", "/seawall.deb")
        user = int(run(*in_root(DEBIAN), "id", "-u", "seawall"))
        unit = DEBIAN / "lib/systemd/system/seawall.service"
        print(run("systemd-analyze", "security", "--offline=true", f"--threshold={EXPOSURE_MAX}", "--no-pager", unit)
              .splitlines()[-1])
        text = unit.read_text()
        here = PACKAGE / "seawall.service"
        here.write_text(text.replace("/usr/bin/seawall", str(PACKAGE / "seawall")))
        run("systemd-analyze", "verify", "--man=no", here)
        serves = re.search('^Environment="SERVES=(.*)"$', text, re.MULTILINE)[1]
        command = re.search("^ExecStart=(.*)$", text, re.MULTILINE)[1].replace("$SERVES", serves)
        state = DEBIAN / "var/lib/seawall"
        state.mkdir(exist_ok=True)
        os.chown(state, user, user)
        serve(DEBIAN, user, command.split(), "/var/lib/seawall")
        shutil.rmtree(state)
    finally:
        run(*in_root(DEBIAN), "dpkg", "--purge", "seawall")
        (DEBIAN / "seawall.deb").unlink()
    assert not (left := files(DEBIAN) - before), left


def check_settings(variables):
    """Checks that a node accepts the settings in its environment."""
    run(PACKAGE / "seawall", "config", "check", env={name: str(value) for name, value in variables.items()})


def compose():
    for path in DEPLOY.glob("*.compose.yaml"):
        project = json.loads(run("docker-compose", "-f", path, "config", "--format", "json"))
        for service in project["services"].values():
            assert service["image"] == f"seawall:{VERSION}", path
            check_settings({"SEAWALL_LISTEN": "0.0.0.0", "SEAWALL_ACCESS_OPEN": "true", **service["environment"]})


def chart():
    folder = DEPLOY / "helm"
    description = yaml.safe_load((folder / "Chart.yaml").read_text())
    assert description["version"] == description["appVersion"] == VERSION
    run("helm", "lint", "--strict", folder)
    everything = ("tls.secret=a,nodeTls.secret=k,storage.class=b,access.keySecret=c,serviceMonitor.enabled=true,"
                  "serviceMonitor.labels.d=e,serviceMonitor.tokenSecret=f,nodeSelector.g=h,tolerations[0].operator=Exists,service.annotations.i=j")
    storage = "roles={bookie},metadataAddresses={a:7000},access.enabled=false,networkPolicy.enabled=false"
    for values in ("replicas=5", everything, storage):
        rendered = run("helm", "template", "log", folder, "--set", values)
        for resource in yaml.safe_load_all(rendered):
            if resource["kind"] != "ServiceMonitor":  # not a part of Kubernetes
                kubernetes_validate.validate(resource, "1.37", strict=True)
            if resource["kind"] == "StatefulSet":
                container, = resource["spec"]["template"]["spec"]["containers"]
                variables = {"SEAWALL_METADATA_MEMBER": "1", "SEAWALL_BOOKIE_RACK": ""}
                check_settings({entry["name"]: entry.get("value", variables.get(entry["name"], "")).replace("$(POD)", "a")
                                for entry in container["env"]})


os.environ["PATH"] += f":{PACKAGE}/tools/conda/bin"
# The nodes use their default ports, in a network of their own.
assert ctypes.CDLL(None, use_errno=True).unshare(NETWORK_NAMESPACE) == 0, os.strerror(ctypes.get_errno())
run("ip", "link", "set", "lo", "up")
for part in (program, compose, chart, image, debian):
    part()
    print(f"{part.__name__}: good", flush=True)
