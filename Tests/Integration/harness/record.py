"""The record as tests read it, and those who get it: Go's packages for transparent logs, and rsyslog."""

import json
import os
import subprocess
from pathlib import Path

from .eventually import eventually
from .node import free_port
from .prerequisites import not_installed, program, unpacked_command, unpacked_file
from .sites import Certificate


def audit(node, *words, **how):
    return json.loads(node.cli("audit", *map(str, words), "--json", **how).stdout)


def lines(node, action, **said):
    """Those of an action that say this."""
    found = audit(node, "list", "--action", action, "--count", 10_000)["entries"]
    return [line for line in found if said.items() <= line.items()]


def line(node, action, **said):
    """The newest such line, once there is one."""
    return eventually(lambda: lines(node, action, **said), f"a line of {action} with {said}")[-1]


def proven_by_go(context, export, older):
    """How many lines Go finds in an export, each under its checkpoint, which has grown from the older one."""
    if not Path("/usr/share/gocode/src/golang.org/x/mod").exists():
        raise not_installed("The Debian package golang-golang-x-mod-dev")
    places = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOCACHE": str(context.scratch / "go")}
    done = subprocess.run(
        [program("go", "golang-go"), "run", Path(__file__).with_name("tlogcheck.go"), export, older],
        env={**os.environ, **places}, capture_output=True, text=True,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    return int(done.stdout)


class Rsyslog:
    """Takes syslog over TLS from who shows its own certificate."""

    def __init__(self, folder):
        modules = unpacked_file("usr/lib/*/rsyslog", "rsyslog")
        self.command = [*unpacked_command("usr/sbin/rsyslogd", "rsyslog"), f"-M{modules}/"]
        folder.mkdir()
        self.folder, self.port, self.lives = folder, free_port(), 0
        self.certificate = Certificate(folder, ["localhost"])
        both = folder / "both.pem"
        both.write_text(self.certificate.chain.read_text() + self.certificate.key.read_text())
        #: For the section `audit`.
        self.settings = {
            "syslog_host": "localhost", "syslog_port": self.port,
            "syslog_ca_file": str(self.certificate.chain), "syslog_client_certificate_file": str(both),
        }  # fmt: skip

    def __enter__(self):
        self.lives += 1
        chain, key, config = self.certificate.chain, self.certificate.key, self.folder / "rsyslog.conf"
        config.write_text(f"""
            global(workDirectory="{self.folder}" maxMessageSize="64k" defaultNetstreamDriverCAFile="{chain}"
                   defaultNetstreamDriverCertFile="{chain}" defaultNetstreamDriverKeyFile="{key}")
            module(load="imtcp" streamDriver.name="ossl" streamDriver.mode="1" streamDriver.authMode="x509/certvalid")
            template(name="parts" type="string" string="%app-name%|%msgid%|%structured-data%|%msg%\\n")
            ruleset(name="record") {{ action(type="omfile" file="{self.folder}/got-{self.lives}" template="parts") }}
            input(type="imtcp" address="127.0.0.1" port="{self.port}" ruleset="record")
        """)
        self.process = subprocess.Popen([*self.command, "-n", "-iNONE", "-f", config], stderr=subprocess.DEVNULL)
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def messages(self):
        """All that it has written whole, in any of its lives."""
        found = []
        for file in sorted(self.folder.glob("got-*")):
            for text in file.read_text().split("\n")[:-1]:
                app_name, kind, data, said = text.split("|", 3)
                found.append(json.loads(said))
                assert app_name == "warbler" and kind == found[-1].get("action", "checkpoint"), text
                assert kind == "checkpoint" or data == f'[meta sequenceId="{found[-1]["number"]}"]', text
        return found

    def numbers(self):
        return {message["number"] for message in self.messages() if "number" in message}
