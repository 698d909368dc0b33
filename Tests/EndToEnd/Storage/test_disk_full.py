"""Tests of a full disk.

The node rejects writes with a clear error while a reserve remains, and exits with an error code
when none remains.
"""

import os
import time

import pytest

from harness import media
from harness.audit_log import line, lines
from harness.eventually import eventually
from harness.full_disk import CRITICAL_MEGABYTES, DISK_MEGABYTES, LOW_MEGABYTES, fill_disk, free_bytes
from harness.history import page_to_start
from harness.loop_disk import LoopDisk, require
from harness.matrix import Client, Refused

#: Large enough for a restart to rewrite the contents of the log once the filler is removed.
LARGE_MEGABYTES = 640
DISK_STATUS = 74


def _free_space(filler):
    """Removes the filler and syncs, so that its blocks are free now, not at the next journal commit."""
    directory = filler.parent
    filler.unlink()
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


@pytest.mark.ci
def test_uploads_are_refused_before_they_can_stop_messages(context):
    require()
    disk = LoopDisk(context.scratch / "disk.img", context.scratch / "disk").make(DISK_MEGABYTES)
    context.cleanup.enter_context(disk.mount())
    storage = {"reserve_low_bytes": LOW_MEGABYTES << 20, "reserve_critical_bytes": CRITICAL_MEGABYTES << 20}
    node = context.node(data=disk.mount_point / "data", settings={"storage": storage}).start()
    context.cleanup.callback(node.close)
    anna, ben = (Client.register(node.port, name) for name in ("anna", "ben"))
    room = ben.create_room()
    with pytest.raises((Refused, ConnectionError)):
        for number in range(DISK_MEGABYTES // 10):
            media.upload(anna, media.content(10 << 20, number))
    assert free_bytes(disk.mount_point) > 1.5 * (LOW_MEGABYTES << 20)
    ben.send(room, "after", "after the uploads")
    Client.login(node.port, "ben")


@pytest.mark.timeout(90)
def test_writes_are_refused_below_the_disk_reserve_and_resume_above_it(context):
    require()
    disk = LoopDisk(context.scratch / "disk.img", context.scratch / "disk").make(DISK_MEGABYTES)
    with disk.mount():
        settings = {
            "storage": {
                "reserve_low_bytes": LOW_MEGABYTES << 20,
                "reserve_critical_bytes": CRITICAL_MEGABYTES << 20,
            }
        }
        node = context.node(data=disk.mount_point / "data", settings=settings).start()
        try:
            anna = Client.register(node.port, "anna")
            room = anna.create_room()
            other = anna.create_room()
            upload = anna.post("/_matrix/media/v3/upload", {"any": "bytes"})["content_uri"]
            acknowledged = [anna.send(room, "before", "before")]
            filler = fill_disk(disk.mount_point, (LOW_MEGABYTES // 2) << 20)

            def refused():
                try:
                    response = anna.connection.request(
                        "PUT", anna.room_path(room, f"send/m.room.message/{time.time_ns()}"),
                        {"msgtype": "m.text", "body": "x"},
                    )  # fmt: skip
                except OSError as error:
                    raise AssertionError(f"no response: {error}\n{node.log_tail()}") from error
                if response.status == 200:
                    acknowledged.append(response.json()["event_id"])
                    return False
                assert response.status == 503, f"{response.status} {response.body[:200]}"
                assert "retry-after" in response.headers, "503 without Retry-After"
                text = response.json()["error"].lower()
                assert "disk" in text or "space" in text, f"the text does not say why: {text}"
                return True

            eventually(refused, "writes are refused", 30)
            assert {event["event_id"] for event in page_to_start(anna, room)} >= set(acknowledged)
            anna.sync(full_state=True)
            with node.connect() as connection:
                # The node checks itself twice per second, so it can refuse a write before it reports the cause.
                ready = eventually(
                    lambda: connection.request("GET", "/readyz"), "/readyz reports a problem", 30,
                    until=lambda response: response.status != 200 or "problems" in response.json(),
                )  # fmt: skip
            assert ready.status == 200 and ready.json()["problems"] == ["out_of_space"], ready.body
            # Admin commands are refused too, except those that free space or revoke access.
            result = node.cli("user", "create", "ben", input="a good password\n", check=False)
            assert result.returncode != 0 and "E-DISK-LOW" in result.stderr, result.stdout + result.stderr
            node.cli("keys", "shred-room", other, "--yes")

            def redacts(event):
                response = anna.connection.request(
                    "PUT", anna.room_path(room, f"redact/{event}/{time.time_ns()}"), {}
                )
                assert response.status in (200, 503), f"{response.status} {response.body[:200]}"
                return response.status == 200

            assert redacts(acknowledged[0]), "a redaction was refused below the low reserve"
            more = fill_disk(disk.mount_point, (CRITICAL_MEGABYTES // 2) << 20, "more")
            eventually(lambda: not redacts(acknowledged[0]), "redactions are refused", 30)
            eventually(lambda: "E-DISK-CRITICAL" in node.log_text(), "the node logs E-DISK-CRITICAL", 30)
            page_to_start(anna, room)
            # The reserve is for commands that free space, and for their audit entries.
            node.cli("media", "purge", upload, "--yes")
            line(node, "media.purge", outcome="succeeded", files_removed="1")
            assert [one["outcome"] for one in lines(node, "user.create")] == ["failed"]
            _free_space(more)
            eventually(lambda: redacts(acknowledged[0]), "redactions pass again", 30)
            _free_space(filler)
            eventually(lambda: not refused(), "writes resume", 30)
            assert {event["event_id"] for event in page_to_start(anna, room)} >= set(acknowledged)
            node.stop()
        finally:
            node.close()


@pytest.mark.ci
@pytest.mark.timeout(90)
def test_full_disk_stops_the_node_and_loses_no_acknowledged_message(context):
    require()
    disk = LoopDisk(context.scratch / "disk.img", context.scratch / "disk").make(LARGE_MEGABYTES)
    with disk.mount():
        node = context.node(data=disk.mount_point / "data").start()
        try:
            anna = Client.register(node.port, "anna")
            room = anna.create_room()
            acknowledged = []
            # Log files are preallocated, so writes still succeed for a while.
            filler = fill_disk(disk.mount_point, 1 << 20)
            body = "x" * 30_000
            try:
                for number in range(5_000):
                    acknowledged.append((anna.send(room, f"t{number}", body), f"t{number}"))
            except (OSError, Refused):
                # No response, or 503: the send was not acknowledged, so it may be lost.
                pass
            anna.close()
            status = node.wait_exit(30)
            assert status == DISK_STATUS, f"exited with status {status}\n{node.log_tail()}"
            assert "E-DISK-FULL" in node.log_text(), node.log_tail()
            assert acknowledged, "no send was acknowledged before the disk was full"
            _free_space(filler)
            node.start()
            event_ids = {event["event_id"] for event in page_to_start(anna, room)}
            lost = [event for event, _ in acknowledged if event not in event_ids]
            assert not lost, f"{len(lost)} of {len(acknowledged)} acknowledged sends are lost"
            for event, transaction in acknowledged[-3:]:
                assert anna.send(room, transaction, body) == event, "a repeated send created another event"
            context.note(f"{len(acknowledged)} acknowledged before the exit")
            node.stop()
        finally:
            node.close()
