"""The daemon under real systemd in a custom unit: credentials, the start timeout and the status text."""

import json
import secrets

import pytest

from harness.eventually import eventually

CREDENTIAL = "/run/credentials/custom.service/key"


@pytest.mark.timeout(300)
def test_a_node_reads_credentials_and_outlasts_the_start_timeout(boot, packages):
    machine = boot(binds={packages: "/packages"})
    machine.shell("dpkg --install /packages/*.deb")
    machine.path("/root/key").write_text(secrets.token_hex(32))
    machine.path("/etc/systemd/system/custom.service").write_text(
        "[Service]\nType=notify\nUser=warbler\nStateDirectory=custom\nLoadCredential=key:/root/key\nTimeoutStartSec=5\n"
        "ExecStart=/usr/bin/warblerd --config /etc/custom.yaml\n"
    )

    def configure(**sections):
        settings = {"data": {"directory": "/var/lib/custom"}, "partitions": {"count": 2}, **sections}
        machine.path("/etc/custom.yaml").write_text(json.dumps(settings))
        machine.path("/etc/custom.yaml").chmod(0o644)

    def start_and_stop():
        started = machine.run("systemctl", "start", "custom", check=False)
        assert started.returncode == 0, machine.run("journalctl", "--unit=custom").stdout
        eventually(lambda: machine.shell("systemctl show -P StatusText custom") == "Ready", "systemd shows the status")
        machine.shell("systemctl stop custom")
        assert machine.shell("systemctl show -P Result custom") == "success"

    configure()
    machine.shell("install -d -o warbler -g warbler /var/lib/custom; systemctl daemon-reload")
    machine.run("warblerd", "--config=/etc/custom.yaml", "--init", user="warbler")
    configure(keys={"path": CREDENTIAL}, calls={"turn_shared_secret_file": CREDENTIAL})
    start_and_stop()
    configure(keys={"provider": "exec", "command": ["sh", "-c", f"sleep 8; cat {CREDENTIAL}"]})
    start_and_stop()
