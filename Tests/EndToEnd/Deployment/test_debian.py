"""The Debian packages under real systemd, on a machine without Swift."""

import asyncio
import json
import re
import shutil
import subprocess
import time

import pytest

from harness import media
from harness.browser import Browser
from harness.checkout import UNPROTECTED
from harness.eventually import eventually
from harness.later_releases import release_files, write_launcher
from harness.lazy import LazyModule
from harness.matrix import Client
from harness.node import Release

nio = LazyModule("nio")

pytestmark = pytest.mark.timeout(600)

PORT = 8008
PASSWORD = "correct horse battery"
SETUP = ("warbler", "setup", "--server-name", "example.org", "--public-url", "https://chat.example.org", *UNPROTECTED)


def _install(machine, pattern="/packages/*.deb"):
    return machine.shell(f"DEBIAN_FRONTEND=noninteractive apt-get install -y {pattern} 2>&1")


def _unit(machine, name):
    return machine.shell(f"systemctl show --property={name} --value warbler")


def _wait_until_ready(machine):
    eventually(lambda: machine.run("warbler", "health", check=False).returncode == 0, "the node is ready")


def _json(machine, *words):
    return json.loads(machine.shell(f"cd /root; warbler {' '.join(words)} --json"))


class Chat:
    """One user's room, which an unmodified matrix-nio client writes and reads with the same access token."""

    def __init__(self, machine):
        self.machine, self.sent = machine, []
        machine.run("warbler", "user", "create", "anna", input=PASSWORD + "\n")
        self.client = nio.AsyncClient(
            f"http://127.0.0.1:{PORT}", "anna", config=nio.AsyncClientConfig(max_timeouts=0, max_limit_exceeded=0)
        )
        self._call(self.client.login(PASSWORD))
        self.room = self._call(self.client.room_create()).room_id

    def _call(self, request):
        async def call():
            try:
                return await request
            finally:
                await self.client.close()

        with self.machine.network():
            response = asyncio.run(call())
        assert not isinstance(response, nio.ErrorResponse), response
        return response

    def send(self, text):
        self._call(self.client.room_send(self.room, "m.room.message", {"msgtype": "m.text", "body": text}))
        self.sent.append(text)

    def check_and_send(self, text):
        """Asserts that the room has every earlier message, and sends another."""
        _wait_until_ready(self.machine)
        events = self._call(self.client.room_messages(self.room, limit=100)).chunk
        assert [event.body for event in reversed(events) if isinstance(event, nio.RoomMessageText)] == self.sent
        self.send(text)


@pytest.fixture
def machine(boot, packages):
    """A machine that has the package files in /packages."""
    return boot(binds={packages: "/packages"})


@pytest.fixture
def server(machine):
    """A machine on which Warbler is installed and running."""
    _install(machine)
    machine.run(*SETUP, "--behind-proxy")
    return machine


def _copy_next_version(machine, packages, scratch, suffix="+1", release=None):
    """Puts the packages into /next with a higher version number. With `release`, they run /opt/warblerd as it."""
    machine.path("/next").mkdir(exist_ok=True)
    for file in packages.glob("*.deb"):
        tree = scratch / (file.stem + suffix)
        subprocess.run(["dpkg-deb", "--raw-extract", file, tree], check=True)
        control = tree / "DEBIAN/control"
        version = re.search(r"^Version: (.*)", control.read_text(), re.MULTILINE)[1]
        control.write_text(re.sub(rf"(Version:|\(=) {re.escape(version)}", rf"\g<0>{suffix}", control.read_text()))
        if release and (tree / "usr/bin/warblerd").exists():
            write_launcher(tree / "usr/bin/warblerd", release, "/opt/warblerd")
        subprocess.run(["dpkg-deb", "-Znone", "--build", tree, machine.path("/next") / f"{tree.name}.deb"], check=True)


def test_messages_survive_a_crash_a_reboot_an_upgrade_and_a_purge(context, machine, packages):
    assert machine.shell("find / -xdev -iname '*libswift*'") == ""
    began = time.monotonic()
    assert "warbler setup" in _install(machine)
    machine.run("systemctl", "start", "warbler")
    assert _unit(machine, "ActiveState") == "inactive", "The node must not start before it has a server name."
    link = machine.run(*SETUP, "--behind-proxy", "--owner", "olga").stdout.split()[-1]
    with machine.network():
        browser = Browser([PORT])
        assert browser.open(link).status == 200, browser.page.body
        assert browser.fill(password=PASSWORD).status in (200, 303), browser.page.body
    assert re.search(r"@olga:example.org\s+owner|owner\s+@olga:example.org", machine.shell("warbler role list"))
    chat = Chat(machine)
    chat.send("first")
    seconds = time.monotonic() - began
    context.note(f"{seconds:.0f} s from apt-get install to the first message, with the dependencies installed")
    assert seconds < 120
    size = machine.path("/usr/bin/warblerd").stat().st_size / 1e6
    context.note(f"warblerd has {size:.0f} MB")
    assert size < 60

    pid = _unit(machine, "MainPID")
    assert machine.shell(f"ps -o user= -p {pid}") == "warbler"
    assert machine.shell("stat -c '%U:%G %a' /etc/warbler/{warbler.yaml,root.key} /var/lib/warbler").split("\n") == [
        "root:warbler 640", "root:warbler 640", "warbler:warbler 700",
    ]  # fmt: skip
    machine.run("kill", "-9", pid)
    eventually(lambda: _unit(machine, "MainPID") not in ("0", pid), "systemd restarts the node")
    chat.check_and_send("after kill -9")

    machine.reboot()
    chat.check_and_send("after a reboot")
    machine.cut_power()
    machine.boot()
    chat.check_and_send("after all processes were killed")

    pid, files = _unit(machine, "MainPID"), machine.shell("sha256sum /etc/warbler/*")
    _copy_next_version(machine, packages, context.scratch)
    advice = re.search(r"warbler cluster can-stop .*check", _install(machine, "/next/*.deb"))[0]
    assert _unit(machine, "MainPID") == pid, "An installation must not restart the node without the gate."
    machine.shell(f"{advice} --observe 2")
    assert _unit(machine, "MainPID") not in ("0", pid)
    chat.check_and_send("after an upgrade")

    assert "/etc/warbler" in machine.shell("apt-get purge -y warbler warbler-cli")
    assert machine.shell("pgrep warblerd; find /usr /lib/ /etc/systemd -iname '*warbler*'; true", check=False) == ""
    _install(machine)
    assert _unit(machine, "ActiveState") == "inactive"
    machine.run("warbler", "setup")
    assert _unit(machine, "UnitFileState") == "enabled"
    assert machine.shell("sha256sum /etc/warbler/*") == files
    chat.check_and_send("after a purge")

    machine.run("systemctl", "stop", "warbler")
    assert _unit(machine, "Result") == "success"
    _install(machine, "/next/*.deb")
    assert _unit(machine, "ActiveState") == "inactive", "An upgrade must not start a stopped node."


def test_upgrade_script_rolls_a_broken_release_back_and_installs_a_good_one(context, server, packages):
    def publish(suffix, release):
        _copy_next_version(server, packages, context.scratch, suffix, release)
        # dpkg-scanpackages cannot work below /proc.
        copy = shutil.copytree(server.path("/next"), context.scratch / "repository", dirs_exist_ok=True)
        index = subprocess.check_output(["dpkg-scanpackages", "--multiversion", "."], cwd=copy)
        server.path("/next/Packages").write_bytes(index)

    def upgrade():
        return server.run("/usr/share/warbler/upgrade", "--observe", "2", check=False)

    def versions():
        running = _json(server, "cluster status")["nodes"][0].get("version")
        return server.shell("dpkg-query --show --showformat '${Version}' warbler"), running

    for name, source in release_files().items():
        server.copy(source, name.replace("usr/bin", "opt"))
    server.shell("""
        cp -R /packages /next; rm -f /etc/apt/sources.list.d/*
        echo 'deb [trusted=yes] copy:/next ./' >/etc/apt/sources.list
    """)
    chat, (current, _) = Chat(server), versions()
    chat.send("before the upgrades")

    publish("+1", Release.BROKEN)
    result = upgrade()
    assert result.returncode == 1 and f"rolled back to {current}." in result.stderr, result.stdout + result.stderr
    chat.check_and_send("after the rollback")
    assert versions() == (current, current)

    publish("+2", Release.NEXT)
    result = upgrade()
    assert result.returncode == 1 and "is held" in result.stderr, result.stdout + result.stderr
    server.shell(result.stderr.rpartition("run: ")[2])
    result = upgrade()
    assert result.returncode == 0, result.stdout + result.stderr
    chat.check_and_send("after the upgrade")
    assert versions() == (f"{current}+2", "0.11.1-test")
    assert "is the newest version" in upgrade().stdout


def test_thumbnails_snapshots_backups_drills_and_restores_work_under_the_unit(server):
    chat = Chat(server)
    chat.send("before the backup")
    picture = media.png(800, 600)
    with server.network(), Client(PORT, token=chat.client.access_token) as client:
        place = media.upload(client, picture, "image/png")
        thumbnail, kind = media.thumbnail(client, place, 96, 96)
    assert kind.startswith("image/") and thumbnail != picture

    # The service sees neither directory: it has a private /tmp and no access to /root.
    for path in ("/tmp/warbler.snapshot", "/root/warbler.snapshot"):
        _json(server, "snapshot export", path, "--recovery-file recovery.txt")
        assert _json(server, "snapshot check", path, "--recovery-file recovery.txt")["valid"]

    # A directory outside the data directory is read-only until the administrator follows the error's advice.
    server.shell("install -d -o warbler /srv/backup")
    refused = server.run(*"warbler backup start /srv/backup --recovery-file /root/recovery.txt".split(), check=False)
    assert refused.returncode != 0 and "ReadWritePaths=/srv/backup" in refused.stderr
    server.shell("""
        mkdir -p /etc/systemd/system/warbler.service.d /srv/webdav
        printf '[Service]\\nReadWritePaths=/srv/backup\\n' >/etc/systemd/system/warbler.service.d/override.conf
        systemctl daemon-reload
        systemctl restart warbler
        systemd-run rclone serve webdav --addr 127.0.0.1:8080 /srv/webdav
        rclone config create offsite webdav url=http://127.0.0.1:8080
    """)
    eventually(lambda: server.run("curl", "-s", "127.0.0.1:8080", check=False).returncode == 0, "WebDAV listens")
    _wait_until_ready(server)
    for target in ("/srv/backup", "offsite:warbler"):
        _json(server, "backup start", target, "--recovery-file recovery.txt")
    chat.send("during the backup")
    sent_at = time.time() * 1000

    def has_everything(status):
        return [drill["result"] for drill in status["drills"]] == ["passed"] * 2 and all(
            target["restorable_until"] >= sent_at and not target["pending_files"] for target in status["targets"]
        )

    eventually(
        lambda: json.loads(server.run("warbler", "backup", "status", "--json", check=False).stdout),
        "both targets have the last message and have passed their first automatic drill",
        120, until=has_everything, interval=1,
    )  # fmt: skip
    _json(server, "backup drill")
    # A drill that is refused because another is running says nothing about the backup.
    server.shell("warbler backup drill & warbler backup drill & wait")
    assert "restore drill failed" not in server.journal()
    _json(server, "backup drill --recovery-file recovery.txt")

    for source, messages in (("offsite:warbler", 2), ("/srv/backup", 2), ("/root/warbler.snapshot", 1)):
        server.run("warbler", "setup", "--uninstall", "--purge")
        assert not server.path("/etc/warbler/root.key").exists()
        server.shell(f"cd /root; warbler setup --restore recovery.txt --from {source} --behind-proxy --keep-sessions")
        assert _unit(server, "ActiveState") == "active"
        del chat.sent[messages:]
        chat.check_and_send(f"after the restore from {source}")
        with server.network(), Client(PORT, token=chat.client.access_token) as client:
            assert media.download(client, place) == picture


def test_emptied_data_directory_is_refused_without_a_restart_loop(server):
    chat = Chat(server)
    chat.send("before the disk was lost")
    server.shell("systemctl stop warbler; mv /var/lib/warbler /var/lib/unmounted")

    assert server.run("systemctl", "start", "warbler", check=False).returncode != 0
    # A unit that is about to restart has the state `activating`.
    assert [_unit(server, name) for name in ("ActiveState", "ExecMainStatus", "NRestarts")] == ["failed", "78", "0"]
    eventually(lambda: "E-NODE-EMPTY" in server.journal("--priority=err"), "the journal has the error")
    refused = server.run("warbler", "setup", check=False)
    assert refused.returncode != 0 and "E-NODE-EMPTY" in refused.stderr

    server.shell("rm -r /var/lib/warbler; mv /var/lib/unmounted /var/lib/warbler; systemctl start warbler")
    chat.check_and_send("after the disk is back")


def test_node_serves_port_443_reloads_and_logs_with_priorities(machine):
    _install(machine)
    machine.shell("""
        mkdir /etc/ssl/chat && cd /etc/ssl/chat
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -keyout key.pem -out cert.pem \\
            -subj /CN=chat.example.org -addext subjectAltName=DNS:chat.example.org
        chgrp warbler key.pem && chmod 640 key.pem
    """)
    machine.run(*SETUP, "--tls-cert", "/etc/ssl/chat/cert.pem", "--tls-key", "/etc/ssl/chat/key.pem")
    fetch = "curl -fsS --cacert /root/ca.pem --resolve chat.example.org:443:127.0.0.1 https://chat.example.org/readyz"
    assert json.loads(machine.shell(f"cp /etc/ssl/chat/cert.pem /root/ca.pem; {fetch}"))["ready"]
    information = eventually(lambda: machine.journal("--priority=info..info", "_COMM=warblerd"), "the node logs")
    assert {line.split()[1] for line in information.splitlines()} == {"info"}
    warnings = machine.journal("--priority=warning")
    assert re.findall(r"^\S+ warning .* code=(\S+)|^.+", warnings, re.MULTILINE) == ["E-KEY-SAME-FILESYSTEM"], warnings

    pid = _unit(machine, "MainPID")
    machine.shell("echo broken >/etc/ssl/chat/cert.pem; systemctl reload warbler")
    eventually(lambda: "cert" in machine.journal("--priority=warning"), "the broken certificate causes a warning")
    assert json.loads(machine.shell(fetch))["ready"] and _unit(machine, "MainPID") == pid


def test_packages_pass_lintian_and_the_cli_installs_alone(machine):
    # lintian exits with status 2 if it reports an error or a warning.
    result = machine.run("bash", "-c", "lintian --allow-root --fail-on error,warning /packages/*.deb", check=False)
    assert (result.returncode, result.stdout) == (0, "")

    _install(machine, "/packages/warbler-cli_*.deb")
    assert machine.run("getent", "passwd", "warbler", check=False).returncode != 0
    assert "warbler backup drill" in machine.shell("man warbler")
    complete = """
        . /usr/share/bash-completion/completions/warbler
        COMP_LINE='warbler bac' COMP_POINT=11 COMP_WORDS=(warbler bac) COMP_CWORD=1
        _warbler warbler bac warbler; echo "${COMPREPLY[@]}"
    """
    assert machine.run("bash", "-c", complete).stdout.split() == ["backup"]
    refused = machine.run(*SETUP, "--behind-proxy", check=False)
    assert refused.returncode != 0 and "Install the package `warbler`" in refused.stderr
