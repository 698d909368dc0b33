"""Helpers that read the audit log, and two external consumers: Go's transparency log packages and rsyslog."""

import json
import os
import subprocess
from pathlib import Path

from .eventually import eventually
from .node import free_port
from .prerequisites import not_installed, program, unpacked_command, unpacked_file
from .sites import Certificate


def audit(node, *words, **options):
    return json.loads(node.cli("audit", *map(str, words), "--json", **options).stdout)


def lines(node, action, **fields):
    """Returns the audit entries for `action` that have the given field values."""
    found = audit(node, "list", "--action", action, "--count", 10_000)["entries"]
    return [line for line in found if fields.items() <= line.items()]


def line(node, action, **fields):
    """Waits for a matching audit entry and returns the newest one."""
    return eventually(lambda: lines(node, action, **fields), f"an audit entry for {action} with {fields}")[-1]


def verify_with_go(context, export, older):
    """Verifies an export with Go and returns the number of entries. Each entry must be included in the export's
    checkpoint, which must be consistent with the checkpoint `older`.
    """
    if not Path("/usr/share/gocode/src/golang.org/x/mod").exists():
        raise not_installed("The Debian package golang-golang-x-mod-dev")
    environment = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOCACHE": str(context.scratch / "go")}
    done = subprocess.run(
        [program("go", "golang-go"), "run", Path(__file__).with_name("tlogcheck.go"), export, older],
        env={**os.environ, **environment}, capture_output=True, text=True,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    return int(done.stdout)


class Rsyslog:
    """An rsyslog server that accepts syslog over TLS from clients that present the server's own certificate."""

    def __init__(self, folder):
        modules = unpacked_file("usr/lib/*/rsyslog", "rsyslog")
        self.command = [*unpacked_command("usr/sbin/rsyslogd", "rsyslog"), f"-M{modules}/"]
        folder.mkdir()
        self.folder, self.port, self.starts = folder, free_port(), 0
        self.certificate = Certificate(folder, ["localhost"])
        both = folder / "both.pem"
        both.write_text(self.certificate.chain.read_text() + self.certificate.key.read_text())
        both.chmod(0o600)
        #: The messages in rsyslog's default format.
        self.default_file = folder / "syslog"
        #: Settings for the `audit` or `logging` section of a node's configuration.
        self.settings = {
            "syslog_host": "localhost", "syslog_port": self.port,
            "syslog_ca_file": str(self.certificate.chain), "syslog_client_certificate_file": str(both),
        }  # fmt: skip

    def __enter__(self):
        self.starts += 1
        chain, key, config = self.certificate.chain, self.certificate.key, self.folder / "rsyslog.conf"
        config.write_text(f"""
            global(workDirectory="{self.folder}" maxMessageSize="64k" defaultNetstreamDriverCAFile="{chain}"
                   defaultNetstreamDriverCertFile="{chain}" defaultNetstreamDriverKeyFile="{key}")
            module(load="imtcp" streamDriver.name="ossl" streamDriver.mode="1" streamDriver.authMode="x509/certvalid")
            template(name="parts" type="string" string="%app-name%|%msgid%|%structured-data%|%msg%\\n")
            ruleset(name="record") {{
                action(type="omfile" file="{self.default_file}")
                action(type="omfile" file="{self.folder}/got-{self.starts}" template="parts")
            }}
            input(type="imtcp" address="127.0.0.1" port="{self.port}" ruleset="record")
        """)
        self.process = subprocess.Popen([*self.command, "-n", "-iNONE", "-f", config], stderr=subprocess.DEVNULL)
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def lines(self):
        """Returns the program, message ID, structured data and text of each complete message, across restarts."""
        files = sorted(self.folder.glob("got-*"))
        return [text.split("|", 3) for file in files for text in file.read_text().split("\n")[:-1]]

    def messages(self):
        """Returns the entries and checkpoints of the audit log."""
        found = []
        for app_name, kind, data, text in self.lines():
            found.append(json.loads(text))
            assert app_name == "warbler" and kind == found[-1].get("action", "checkpoint"), text
            assert kind == "checkpoint" or data == f'[meta sequenceId="{found[-1]["number"]}"]', text
        return found

    def numbers(self):
        return {message["number"] for message in self.messages() if "number" in message}
