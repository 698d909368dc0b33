"""`warbler demo` and `Deploy/run --demo`."""

import json
import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import pytest

from harness.browser import Browser, redirect_parameters
from harness.checkout import Checkout
from harness.console import Page
from harness.context import child_pids
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import binary
from harness.oauth import App

pytestmark = pytest.mark.timeout(300)

_COUNT = re.compile(r"Read back (\d+) of (\d+) acknowledged")
_LOST = re.compile(r"not reached the backup yet: (\d+)")


class Demo:
    """A running demonstration whose directory is in the scratch directory."""

    def __init__(self, context, until="  quit ", **variables):
        self.process = subprocess.Popen(
            [binary("warbler"), "demo"], env={**os.environ, "TMPDIR": str(context.scratch), **variables},
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )  # fmt: skip
        self.banner = self.read(until)
        self.directory = Path(re.search(r"nodes in (\S+)\.", self.banner)[1])

    def read(self, until):
        output = ""
        while until not in output:
            line = self.process.stdout.readline()
            assert line, output
            output += line
        return output

    def type(self, command, until):
        print(command, file=self.process.stdin, flush=True)
        return self.read(until)

    def wait_for_backup(self):
        """Waits until the backup contains all earlier writes. The conversations continue, so it never catches up."""
        now = time.time() * 1000
        command = [binary("warbler"), "backup", "status", "--json", "--socket", self.directory / "node-1" / "admin.sock"]

        def restorable_until():
            return json.loads(subprocess.run(command, capture_output=True).stdout)["targets"][0].get("restorable_until") or 0

        eventually(lambda: restorable_until() >= now, "the backup has the earlier writes")

    def field(self, label):
        """Returns the words after a label in the sign-in details."""
        return re.search(rf"(?m)^  {label}  +(.*)", self.banner)[1].split()

    @property
    def port(self):
        return int(self.field("Homeserver")[0].rpartition(":")[2])

    def console(self, code):
        """Signs in with the printed details, and returns a function that reads a page."""
        browser, (address,) = Browser([self.port]), self.field("Console")
        browser.open(address)
        while browser.page.status != 200:
            browser.follow("")
        browser.fill(user=self.field("Username")[0], password=self.field("Password")[0])
        assert browser.fill(recovery=self.field("Recovery codes")[code], button=1).status == 303
        return lambda path: Page(browser.open(f"{address}/{path}")).text

    def client(self):
        """Signs the printed chat user in with OAuth, as Element does."""
        app = App([self.port], "DEMO")
        address = Browser([self.port]).log_in(app.address(), "alice", self.field("Password")[0])
        return Client(self.port, token=app.exchange(redirect_parameters(address)["code"])["access_token"])


def _messages(client):
    """Returns the IDs of the sample messages in the client's rooms."""
    rooms = client.get("/_matrix/client/v3/joined_rooms")["joined_rooms"]
    events = [event for room in rooms for event in client.get(client.room_path(room, "messages?dir=b&limit=1000"))["chunk"]]
    return {event["event_id"] for event in events if event["type"] == "m.room.message" and "@Notices" not in event["sender"]}


def _is_running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


@pytest.mark.ci
def test_demo_of_an_unprivileged_user_survives_a_crash_and_a_restore_and_leaves_nothing(context):
    checkout = Checkout(context)
    command = [*checkout.as_user, f"TMPDIR={checkout.home}", checkout.root / "Deploy" / "run", "--demo"]
    done = subprocess.run(command, input="kill\nrestore\n", capture_output=True, text=True, cwd="/")
    assert done.returncode == 0, done.stdout + done.stderr
    crash, restore = [(int(read), int(sent)) for read, sent in _COUNT.findall(done.stdout)]
    assert crash[0] == crash[1] >= 70
    assert restore[0] >= 40 and restore[0] + int(_LOST.search(done.stdout)[1]) == restore[1] >= crash[1]
    assert list(checkout.home.iterdir()) == []
    context.note(re.search(r"ready after .* s", done.stdout)[0])


def test_printed_details_open_the_console_and_the_chat_through_a_crash_and_a_restore(context):
    installed = context.node().start()
    demo = Demo(context, WARBLER_CONFIG=str(installed.config), WARBLER_SOCKET="/nonexistent", WARBLER_SERVER__NAME="other.example")
    page, client = demo.console(0), demo.client()
    assert "3 of 3" in page("overview") and "Chen Wei" in page("users")
    rooms = page("rooms")
    # Element would warn about each sample message in an encrypted room.
    assert "Engineering" in rooms and "End-to-end encrypted" not in rooms
    first = _messages(client)
    assert len(first) >= 40
    eventually(lambda: _messages(client) > first, "the conversations continue")

    assert "the leader of 7 partitions" in demo.type("kill", "Type `start`")
    eventually(lambda: "2 of 3" in page("overview"), "the console shows the failure")
    demo.type("kill", "already down")
    read, sent = _COUNT.search(demo.type("start", "Read back")).groups()
    assert read == sent
    demo.type("explode", "  quit ")
    demo.wait_for_backup()
    for _ in range(2):
        demo.type("restore", "sign in to the console again")
    assert "3 of 3" in demo.console(1)("overview")
    with client.clone() as same_session:
        assert _messages(same_session) > first
    demo.type("quit", "Stopped the nodes")
    assert demo.process.wait() == 0
    assert "alice" not in installed.cli("user", "list").stdout


def test_restore_reports_every_message_that_an_old_backup_lacks(context):
    demo = Demo(context)
    backup, nodes = demo.directory / "backup", child_pids(demo.process.pid)

    def signal_nodes(number):
        for pid in nodes:
            os.kill(pid, number)

    signal_nodes(signal.SIGSTOP)
    shutil.copytree(backup, context.scratch / "old")
    signal_nodes(signal.SIGCONT)
    with demo.client() as client:
        copied = _messages(client)
        before = eventually(lambda: _messages(client), "five more messages", until=lambda ids: len(ids - copied) >= 5)
    signal_nodes(signal.SIGSTOP)
    shutil.rmtree(backup)
    (context.scratch / "old").rename(backup)
    output = demo.type("restore", "sign in to the console again")
    with demo.client() as client:
        lost = before - _messages(client)
    # The test can have read one message whose sender never received the acknowledgement.
    assert 5 <= len(lost) <= int(_LOST.search(output)[1]) + 1 and "FAILED" not in output, output


def test_message_that_a_client_cannot_read_fails_the_demo(context):
    demo = Demo(context)
    # The demonstration reads the room General as dana.
    with Client.login(demo.port, "dana", demo.field("Password")[0]) as dana:
        dana.set_account_data("m.ignored_user_list", {"ignored_users": {"@chen:demo.localhost": {}}})
    output = demo.type("kill", "Type `start`")
    read, sent = map(int, _COUNT.search(output).groups())
    assert read < sent and f"FAILED: missing although they must exist: {sent - read}." in output
    demo.process.stdin.close()
    assert demo.process.wait() == 2


@pytest.mark.parametrize("ending", ["SIGINT", "SIGTERM", "SIGHUP", "closed output", "SIGTERM during the start"])
def test_demo_removes_its_nodes_and_its_data(context, ending):
    demo = Demo(context, until="Creating" if "start" in ending else "  quit ")
    nodes = child_pids(demo.process.pid)
    assert len(nodes) == 3 and demo.directory.exists()
    if ending == "closed output":
        demo.process.stdout.close()
    else:
        demo.process.send_signal(getattr(signal, ending.split()[0]))
    assert demo.process.wait(60) == 0
    assert not demo.directory.exists() and not any(map(_is_running, nodes))


def test_nodes_die_with_a_killed_demo_and_the_next_demo_deletes_only_its_data(context):
    running, killed = Demo(context, until="Creating"), Demo(context, until="Creating")
    nodes = child_pids(killed.process.pid)
    killed.process.kill()
    eventually(lambda: not any(map(_is_running, nodes)), "the nodes have ended")
    assert len(nodes) == 3 and killed.directory.exists()
    video = killed.directory.parent / "warbler-demo-videos" / "first.mp4"
    video.parent.mkdir()
    video.touch()
    Demo(context, until="Starting")
    assert running.directory.exists() and video.exists() and not killed.directory.exists()
