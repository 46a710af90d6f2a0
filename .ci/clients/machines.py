#!/usr/bin/env python3
"""Machines for the commands of docs/operating/guides.md: folders and loopback addresses on this one.

The first argument is the program that it stands for: ssh, scp, curl or seawall. MACHINES is the
folder of all machines, MACHINES_NETWORK the first three bytes of their addresses.
"""

import os
import pathlib
import re
import signal
import subprocess
import sys
import time

NAMES = "abcdef"
START_SECONDS = 120


def root():
    return pathlib.Path(os.environ["MACHINES"])


def address(name):
    return f"{os.environ['MACHINES_NETWORK']}.{NAMES.index(name) + 1}"


def with_addresses(text):
    """Replaces the names of machines in front of a port."""
    return re.sub(rf"(?<![\w.-])([{NAMES}])(?=:\d{{4}}\b)", lambda found: address(found[1]), text)


def without_login():
    """Returns the environment without the operator's credentials, which other machines do not have."""
    return {name: value for name, value in os.environ.items() if name not in ("SEAWALL_CA", "SEAWALL_TOKEN_FILE")}


class Machine:
    def __init__(self, name):
        assert len(name) == 1 and name in NAMES, f"no machine is called {name}"
        self.name = name
        self.folder = root() / name
        for folder in ("var/lib/seawall", "etc/seawall", "etc/default", "usr/bin", "home"):
            (self.folder / folder).mkdir(parents=True, exist_ok=True)
        self.program = self.folder / "usr/bin/seawall"
        if not self.program.exists():
            self.program.symlink_to(os.environ["SEAWALL_BINARY"])

    def path(self, path):
        return re.sub(r"^/(?=var/|etc/)", f"{self.folder}/", path)

    def process(self):
        """The number of the running process, if there is one."""
        try:
            number = int((self.folder / "pid").read_text())
            state = pathlib.Path(f"/proc/{number}/stat").read_text().rsplit(")", 1)[1].split()[0]
            threads = len(os.listdir(f"/proc/{number}/task"))
        except (FileNotFoundError, ProcessLookupError):
            return None
        # Its ports and locks are held until the last thread has ended.
        return None if state == "Z" and threads <= 1 else number

    def last_log(self):
        return (self.folder / "log").read_text(errors="replace")[-3000:]

    def start(self, waits=True):
        if self.process():
            return
        settings = (self.folder / "etc/seawall/seawall.toml").read_text()
        settings = re.sub(r'(?<=^listen = ")(\w)(?=")', lambda found: address(found[1]), settings, flags=re.M)
        settings = re.sub(r'"/(?=var/|etc/)', f'"{self.folder}/', with_addresses(settings))
        used = self.folder / "used.toml"
        used.write_text(settings)
        default = self.folder / "etc/default/seawall"
        lines = default.read_text().splitlines() if default.exists() else []
        variables = dict(line.split("=", 1) for line in lines)
        serves = variables.pop("SERVES", "standalone").split()
        log, out = open(self.folder / "log", "ab"), open(self.folder / "out", "wb")
        command = [self.program, *serves, "--config", used]
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=log, preexec_fn=os.setpgrp,
                                   env=without_login() | variables, cwd=self.folder)
        (self.folder / "pid").write_text(str(process.pid))
        deadline = time.monotonic() + START_SECONDS
        while waits and "ready" not in (self.folder / "out").read_text().split():
            if process.poll() is not None or time.monotonic() > deadline:
                sys.exit(f"{self.name} does not start:\n{self.last_log()}")
            time.sleep(0.05)

    def stop(self, number=signal.SIGTERM):
        process = self.process()
        if process:
            os.kill(process, number)
        deadline = time.monotonic() + 60
        while self.process():
            if time.monotonic() > deadline:
                sys.exit(f"{self.name} does not end:\n{self.last_log()}")
            time.sleep(0.02)

    def systemctl(self, action, *options):
        assert options[-1] == "seawall", options
        if action in ("stop", "restart", "disable"):
            self.stop()
        if action == "reload":
            os.kill(self.process(), signal.SIGHUP)
        if action in ("start", "restart"):
            self.start("--no-block" not in options)

    def run(self, words):
        """Runs a command as `ssh` does."""
        if words[0] == "sudo":
            words = words[1:]
        if words[0] == "-u":
            words = words[2:]
        if words[0] == "systemctl":
            return self.systemctl(*words[1:])
        if words[:2] == ["apt", "install"]:
            new = self.folder / "usr/bin/new"
            new.symlink_to(self.folder / "home" / words[-1])
            return new.replace(self.program)
        if words[:2] == ["install", "-o"]:
            del words[1:3]  # there is no such user here
        program = self.program if words[0] == "seawall" else words[0]
        words = [program, *map(self.path, words[1:])]
        sys.exit(subprocess.run(words, cwd=self.folder / "home", env=without_login()).returncode)


def curl(url, authority):
    import ssl
    import urllib.request  # takes longer than all others together

    handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=authority))
    try:
        urllib.request.build_opener(*handlers).open(url, timeout=30).read()
    except OSError as error:
        print(url, getattr(error, "reason", error), file=sys.stderr)
        sys.exit(22)


def main(program, *words):
    if program == "ssh":
        # A shell on the machine splits the words again.
        Machine(words[0]).run(" ".join(words[1:]).split())
    elif program == "scp":
        name, folder = words[-1].split(":")
        for file in words[:-1]:
            target = Machine(name).folder / "home" / folder / file
            target.unlink(missing_ok=True)
            target.hardlink_to(file)
    elif program == "curl":
        curl(with_addresses(words[-1]), words[words.index("--cacert") + 1])
    else:
        binary = os.environ["SEAWALL_BINARY"]
        words = [address(word) if option == "--host" else with_addresses(word) for option, word in zip(("", *words), words)]
        os.execv(binary, [binary, *words])


if __name__ == "__main__":
    main(*sys.argv[1:])
