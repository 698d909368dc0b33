"""Tests that user content appears in no file, log or metric, and tests of wrong root keys."""

import hashlib
import os
import secrets
import subprocess
from pathlib import Path
from urllib.parse import quote

import pytest

from harness import traces
from harness.history import page_to_start
from harness.matrix import Client, Refused
from harness.node import NotReady
from harness.prerequisites import program
from harness.traces import new_marker

CONFIGURATION_STATUS = 78
PARTITIONS = 4


def hashes(directory):
    return {
        str(path.relative_to(directory)): hashlib.sha256(path.read_bytes()).hexdigest()
        for path in sorted(Path(directory).rglob("*"))
        if path.is_file()
    }


def _fill(node, markers):
    """Sends every marker to the server through the API. Returns the client, the room and the event IDs."""
    anna = Client.register(node.port, "anna", markers["password"])
    markers["token of registration"] = anna.token
    phone = Client.login(node.port, anna.user, markers["password"], markers["device name"])
    markers["token of login"] = phone.token
    ben = Client.register(node.port, "ben")
    profile = f"/_matrix/client/v3/profile/{quote(anna.user)}/displayname"
    anna.put(profile, {"displayname": markers["display name"]})
    room = anna.create_room(name=markers["room name"], topic=markers["topic"], invite=[ben.user])
    ben.join(room)
    events = []
    for number in range(40):
        # The body at every alignment, and long enough for whatever compresses or pads.
        events.append(anna.send(room, f"t{number}", "." * number + markers["body"]))
    anna.set_account_data("org.warbler.note", {"note": markers["account data"]})
    anna.put(
        f"/_matrix/client/v3/user/{quote(anna.user)}/rooms/{quote(room)}/account_data/org.x",
        {"note": markers["room account data"]},
    )
    anna.set_state(room, "org.warbler.state", {"value": markers["state content"]})
    anna.post(
        f"/_matrix/client/v3/user/{quote(anna.user)}/filter",
        {"room": {"timeline": {"types": [markers["filter"]]}}},
    )
    anna.put(
        anna.room_path(room, f"redact/{quote(events[0])}/r1"), {"reason": markers["redaction reason"]}
    )
    ben.post(ben.room_path(room, "leave"), {"reason": markers["leave reason"]})
    # The content of rejected requests must not be stored either.
    try:
        Client.login(node.port, anna.user, markers["wrong password"])
        raise AssertionError("a wrong password was accepted")
    except Refused as refused:
        assert refused.status == 403, refused
    anna.connection.request(
        "GET", f"/_matrix/client/v3/account/whoami?access_token={markers['token in a query']}"
    )
    anna.connection.request("GET", f"/_matrix/client/v3/{markers['unknown path']}")
    return anna, room, events


@pytest.mark.ci
@pytest.mark.timeout(90)
def test_user_content_appears_in_no_file_log_or_metric(context):
    names = (
        "body", "room name", "topic", "display name", "account data", "room account data",
        "password", "device name", "state content", "filter", "redaction reason", "leave reason",
        "wrong password", "token in a query", "unknown path",
    )  # fmt: skip
    markers = {name: new_marker(name.replace(" ", "")) for name in names}
    # A positive control: the search finds what is there, in each form.
    for text in list(markers.values())[:3]:
        for form, pattern in traces.forms(text).items():
            assert traces.find(b"\x00" + pattern + b"\x00", {"m": text}), form
    node = context.node(
        settings={"logging": {"level": "trace"}, "partitions": {"count": PARTITIONS}}
    ).start()
    anna, room, events = _fill(node, markers)
    metrics = node.metrics_text().encode()
    found = [f"/metrics: {what}" for what in traces.find(metrics, markers)]
    core = [
        line for line in Path(f"/proc/{node.pid}/limits").read_text().splitlines()
        if line.startswith("Max core file size")
    ]  # fmt: skip
    assert core[0].split()[4:6] == ["0", "0"], f"core files are possible: {core[0]}"
    directories = [node.data, node.log_folder, node.config_folder]
    running, _ = traces.search_files(directories, markers, [node.key])
    # Search again after a kill (for files that only the next start removes) and after a clean stop.
    node.kill()
    killed, _ = traces.search_files(directories, markers, [node.key])
    node.start()
    node.stop()
    stopped, size = traces.search_files(directories, markers, [node.key])
    found += running + killed + stopped
    assert not found, "markers found:\n" + "\n".join(found[:20])
    inspected = _inspect(node)
    found = traces.find(inspected, markers)
    assert not found, f"log inspect shows content by default: {found}"
    node.start()
    with anna:
        texts = [e["content"].get("body", "") for e in page_to_start(anna, room)]
        assert sum(markers["body"] in text for text in texts) == len(events) - 1
    node.stop()
    context.note(f"{len(markers)} markers in {len(traces.forms('x' * 9))} forms, {size >> 10} KiB")


def _inspect(node):
    """Returns the output of `log.inspect` for every partition, without requesting content."""
    output = b""
    for partition in [*range(PARTITIONS + 1), "audit"]:
        done = node.offline("log.inspect", {"partition": partition, "from": 1, "count": 200})
        assert done.returncode == 0, f"log.inspect {partition}: {done.stdout}{done.stderr}"
        output += done.stdout.encode()
    assert output.count(b"index") > 50, f"hardly anything is listed: {output[:500]}"
    return output


@pytest.mark.timeout(30)
def test_process_of_the_same_user_cannot_read_the_server_memory(context):
    # Root can read any process. Without its capabilities, it is an ordinary user.
    unprivileged = []
    if os.geteuid() == 0:
        program("setpriv", "util-linux")
        unprivileged = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"]

    def read_environ(pid):
        command = [*unprivileged, "head", "-c", "1", f"/proc/{pid}/environ"]
        return subprocess.run(command, capture_output=True, text=True)

    node = context.node()
    node.wrapper = unprivileged
    node.start()
    control = subprocess.Popen([*unprivileged, "cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        # The echo proves that the process has executed `cat`.
        control.stdin.write(b"x")
        control.stdin.flush()
        assert control.stdout.read(1) == b"x"
        result = read_environ(control.pid)
        assert result.returncode == 0, f"the control process is unreadable too: {result.stderr}"
    finally:
        control.stdin.close()
        control.wait()
    refused = read_environ(node.pid)
    assert refused.returncode != 0 and "ermission denied" in refused.stderr, (
        f"the server's memory is readable: {refused}"
    )
    node.stop()


@pytest.mark.timeout(60)
def test_wrong_root_key_is_refused_and_changes_no_data(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room(name="kept")
    event = anna.send(room, "t1", "still here")
    node.stop()
    right = node.key.read_text().strip()
    before = hashes(node.data)
    _expect_refusal(node, "E-KEY-MISMATCH", lambda: node.write_key(secrets.token_hex(32)))
    assert hashes(node.data) == before, "the data was touched with a wrong key"
    _expect_refusal(node, "E-KEY-UNREADABLE", node.key.unlink)
    assert hashes(node.data) == before, "the data was touched without a key"

    def readable_by_all():
        node.write_key(right)
        node.key.chmod(0o644)

    _expect_refusal(node, "E-KEY-PERMISSIONS", readable_by_all)
    assert hashes(node.data) == before, "the data was touched with a readable key"
    node.key.chmod(0o600)
    node.start()
    anna.connection.close()
    found = anna.get(anna.room_path(room, f"event/{quote(event)}"))
    assert found["content"]["body"] == "still here"
    node.stop()


def _expect_refusal(node, code, change):
    change()
    length = len(node.log_text())
    try:
        node.start()
        raise AssertionError(f"the node started although {code} was expected")
    except NotReady as refusal:
        assert refusal.status == CONFIGURATION_STATUS, f"exit status {refusal.status}, not 78"
    log_text = node.log_text()[length:]
    assert code in log_text, f"the diagnostic log does not contain {code}: {log_text[-500:]}"


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_destroying_a_room_key_erases_the_room(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    ben = Client.register(node.port, "ben")
    gone = anna.create_room(name="to be forgotten", preset="public_chat")
    kept = anna.create_room(name="to be kept", preset="public_chat")
    sent = {}
    for room in (gone, kept):
        ben.join(room)
        sent[room] = [anna.send(room, f"{room}{i}", f"the same text {i}") for i in range(10)]
    node.cli("keys", "shred-room", gone, "--yes")
    for restarted in (False, True):
        for reader in (anna, ben):
            _check_erased(reader, gone, sent[gone])
            events = {event["event_id"]: event for event in page_to_start(reader, kept)}
            for number, event_id in enumerate(sent[kept]):
                assert events[event_id]["content"]["body"] == f"the same text {number}"
            reader.sync(full_state=True)
        verified = node.cli("log", "verify")
        assert verified.returncode == 0, verified.stdout
        if not restarted:
            node.stop()
            done = node.offline("log.verify")
            assert done.returncode == 0, done.stdout + done.stderr
            node.start()
            for reader in (anna, ben):
                reader.close()
    node.stop()


def _check_erased(reader, room, ids):
    events = page_to_start(reader, room)
    events_by_id = {event["event_id"]: event for event in events}
    for event_id in ids:
        event = events_by_id[event_id]
        assert event["content"] == {}, f"not erased: {event}"
        assert event.get("unsigned", {}).get("io.warbler.erased") is True, event
        single = reader.get(reader.room_path(room, f"event/{quote(event_id)}"))
        assert single["content"] == {}, f"not erased: {single}"
    names = [event for event in events if event["type"] == "m.room.name"]
    assert all("name" not in event["content"] for event in names), names
