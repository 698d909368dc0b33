"""The responses of a node while it starts, serves and stops."""

import json
import os
import signal
import threading
from urllib.parse import quote

import pytest

from harness.eventually import eventually
from harness.load import Load
from harness.matrix import Client
from harness.wire import Connection


def _request(node, path, method="GET", body=None):
    with Connection(node.port, timeout=10) as connection:
        return connection.request(method, path, body)


def _wait_for_response(node, path, seconds=30):
    """Returns the first response. Until then, the only permitted failure is a refused connection."""

    def attempt():
        try:
            return _request(node, path)
        except ConnectionRefusedError:
            assert node.is_running(), "the node has exited"
            return None

    # Without a pause, because callers observe the short replay phase.
    return eventually(attempt, "the node listens", seconds, interval=0)


def _check_unavailable(response, word):
    assert response.status == 503, f"{response.status} {response.body[:200]}"
    assert "retry-after" in response.headers, "503 without Retry-After"
    problem = response.json()
    assert problem["errcode"] == "M_UNKNOWN", problem
    assert word in problem["error"], problem


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_starting_node_reports_its_progress_and_returns_503_until_ready(context):
    # The root key is read from a pipe, so startup blocks until the test writes the key.
    pipe = context.scratch / "key-pipe"
    os.mkfifo(pipe)
    settings = {"keys": {"provider": "exec", "command": ["cat", str(pipe)]}}
    node = context.node(settings=settings)
    key = node.key.read_text()
    node.launch()
    ready = _wait_for_response(node, "/readyz")
    assert ready.status == 503, ready.body
    report = ready.json()
    assert report["ready"] is False and report["reasons"] == ["replaying"], report
    assert {"entries", "entries_remaining"} <= report["replay"].keys(), report
    assert _request(node, "/livez").status == 200
    _check_unavailable(_request(node, "/_matrix/client/versions"), "starting")
    _check_unavailable(
        _request(node, "/_matrix/client/v3/login", "POST", {"type": "m.login.password"}), "starting"
    )
    # Some clients treat any JSON error from this endpoint as a logout, and delete their keys.
    refresh = _request(node, "/_matrix/client/v3/refresh", "POST", {"refresh_token": "x"})
    assert refresh.status == 503 and b"errcode" not in refresh.body, refresh.body
    assert node.metric("warbler_ready") == 0
    assert "warbler_replay_entries_remaining" in node.metrics_text()
    assert json.loads(node.cli("status", "--json").stdout)["reasons"] == ["replaying"]
    done = node.cli("user", "list", check=False)
    assert done.returncode == 1 and "E-NODE-REPLAY" in done.stderr, done.stderr
    pipe.write_text(key)
    node.wait_ready()
    assert _request(node, "/_matrix/client/versions").status == 200
    assert node.metric("warbler_ready") == 1
    assert node.metric("warbler_http_request_duration_seconds_count") > 0, node.metrics_text()

    # A shutdown before the node is ready is also clean.
    node.stop()
    node.launch()
    _wait_for_response(node, "/readyz")
    node.process.send_signal(signal.SIGTERM)
    status = node.wait_exit()
    # The key command still waits for a writer.
    os.close(os.open(pipe, os.O_RDWR))
    assert status == 0, f"stopped while starting: {status}\n{node.log_tail()}"


@pytest.mark.timeout(60)
def test_repeated_sigterm_causes_one_clean_shutdown(context):
    node = context.node()
    for _ in range(10):
        node.start()
        while node.is_running():
            node.process.send_signal(signal.SIGTERM)
        node.wait_clean_exit()


@pytest.mark.timeout(60)
def test_data_directory_with_a_mismatched_identity_is_refused(context):
    flags = {False: [], True: ["--bench"]}
    for bench in (False, True):
        node = context.node(f"bench-{bench}", flags=flags[bench]).start()
        node.stop()
        identity = node.data / "identity"
        good = identity.read_text()

        def refused(code):
            node.log.unlink(missing_ok=True)
            node.launch()
            status = node.wait_exit()
            assert status == 78 and code in node.log_text(), f"{status}\n{node.log_tail()}"

        node.flags = flags[not bench]
        refused("E-NODE-BENCH")
        node.flags = flags[bench]
        for word, code in (
            ("warbler", "E-NODE-VERSION"),
            ("server", "E-NODE-NAME"),
            ("partitions", "E-NODE-PARTITIONS"),
        ):
            lines = good.splitlines()
            identity.write_text(
                "".join(f"{line}9\n" if line.startswith(word) else f"{line}\n" for line in lines)
            )
            refused(code)
        identity.write_text(good)
        node.start()
        node.stop()


@pytest.mark.timeout(60)
def test_log_replay_reports_the_remaining_entries_until_ready(context):
    node = context.node().start()
    load = Load(node, senders=8)
    load.begin("r0")
    assert load.history.wait_for(3_000, 40), f"the load has stalled\n{node.log_tail()}"
    node.kill()  # The state store is flushed every minute, so most of these entries must be replayed.
    load.end()
    node.launch()
    statuses, remaining = [], []
    while not statuses or statuses[-1] != "200":
        response = _wait_for_response(node, "/readyz")
        if response.status == 503:
            report = response.json()
            assert report["reasons"] == ["replaying"], report
            remaining.append(report["replay"]["entries_remaining"])
        else:
            assert response.status == 200, f"{response.status} {response.body[:200]}"
        if not statuses or statuses[-1] != str(response.status):
            statuses.append(str(response.status))
    assert statuses == ["503", "200"], f"/readyz returned {statuses}"
    # The count is known once the logs are open, and decreases from then on.
    known = remaining[remaining.index(max(remaining)) :]
    assert known == sorted(known, reverse=True), known
    load.repeat_unanswered()
    load.check(node.port)
    load.close()
    node.stop()
    context.note(f"{max(remaining)} entries to replay, {len(remaining)} responses before the node was ready")


# Password hashes have a low priority, so other tests would delay this one beyond the grace period.
@pytest.mark.serial
@pytest.mark.timeout(90)
def test_stopping_node_finishes_running_requests_and_refuses_new_ones(context):
    # A password hash that takes seconds keeps a request in flight for that long.
    settings = {
        "passwords": {"argon2_memory_bytes": 64 << 20, "argon2_passes": 2},
        "server": {"shutdown_grace_seconds": 40},
    }
    node = context.node(settings=settings).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    node.stop()
    node.settings["passwords"]["argon2_passes"] = 60
    node.write_config()
    node.start()
    since = anna.sync()["next_batch"]
    outcome = {}

    def sign_up():
        outcome["user"] = Client.register(node.port, "ben").user

    def long_poll():
        with anna.clone() as client:
            outcome["sync"] = client.sync(since=since, timeout=30_000)

    threads = [threading.Thread(target=body, daemon=True) for body in (sign_up, long_poll)]
    for thread in threads:
        thread.start()
    eventually(
        lambda: node.metric("warbler_sync_requests_waiting") >= 1 and _requests_in_flight(node) >= 2,
        "both requests are in progress", 20, interval=0,
    )  # fmt: skip
    with node.connect() as old:
        assert old.request("GET", "/livez").status == 200
        node.process.send_signal(signal.SIGTERM)
        while (response := old.request("GET", "/readyz")).status == 200:
            pass
        assert response.json()["reasons"] == ["draining"], response.body
        # New connections get the same response, because a load balancer uses its own for health checks.
        assert _request(node, "/readyz").json()["reasons"] == ["draining"]
        assert _request(node, "/livez").status == 200
        # An unready node serves until it has handed over its work. It then releases the long polls.
        threads[1].join(20)
        path = f"/_matrix/client/v3/rooms/{quote(room)}/send/m.room.message/late"
        response = old.request("PUT", path, {"msgtype": "m.text", "body": "x"}, token=anna.token)
        _check_unavailable(response, "stopping")
        assert "user" not in outcome, "the slow request was not slow enough to be observed"
    for thread in threads:
        thread.join(40)
    assert outcome.get("user", "").startswith("@ben:"), f"the request was cut off: {outcome}"
    assert outcome.get("sync", {}).get("next_batch"), f"the long poll was cut off: {outcome}"
    status = node.wait_exit(50)
    assert status == 0, f"the node exited with status {status}\n{node.log_tail()}"
    node.settings["passwords"]["argon2_passes"] = 2
    node.write_config()
    node.start()
    assert "@ben:warbler.test" in node.cli("user", "list").stdout, "an acknowledged registration was lost"
    node.stop()


def _requests_in_flight(node):
    return json.loads(node.cli("status", "--json").stdout)["requests_in_flight"]


STATUS_SHAPE = {
    "ready": bool,
    "reasons": list,
    "version": str,
    "server_name": str,
    "started_at": int,
    "uptime_seconds": int,
    "connections": int,
    "requests_in_flight": int,
    "waiting_syncs": int,
    "to_device_messages_dropped": int,
    "log": {"disk_bytes": int, "entries_written": int, "fsyncs": int, "written_bytes": int},
    "state": {
        "disk_bytes": int,
        "unflushed_entries": int,
        "unflushed_bytes": int,
        "last_flush_at": (int, type(None)),
    },
    "disk": {
        "free_bytes": int,
        "reserve_low_bytes": int,
        "reserve_critical_bytes": int,
        "writes_refused": bool,
    },
    "media": {"bytes": int, "missing": int, "lost": int},
    "keys": {
        "data_epoch": int,
        "created_at": int,
        "data_epochs": int,
        "next_rotation_at": int,
        "wrap_epoch": int,
        "erasure_pending_nodes": list,
    },
    "security": {
        "mfa_required_for": str,
        "login_page": bool,
        "registration": str,
        "encrypt_new_rooms": str,
        "public_room_directory": bool,
        "public_profiles": bool,
        "token_in_query": bool,
        "trusted_proxies": list,
        "audit_syslog_host": type(None),
        "thumbnails": str,
        "refuses_all_clients": bool,
        "warnings": list,
    },
    "partitions": list,
    "backup": {
        "healthy": bool,
        "window_days": int,
        "content_removal": {"from_nodes_within_seconds": int, "from_targets_within_seconds": int},
        "targets": list,
    },
    "cluster": {
        "node": str,
        "nodes": int,
        "nodes_up": int,
        "partitions": int,
        "partitions_available": int,
        "partitions_led": int,
        "failure_tolerance": int,
    },
}
PARTITION_SHAPE = {
    "partition": str, "leader": bool, "term": int,
    "last_index": int, "commit_index": int, "applied_index": int,
    "snapshot_index": int, "compacted_index": int,
}  # fmt: skip


def _check_shape(value, shape, where):
    assert value.keys() == shape.keys(), f"{where}: {sorted(value.keys() ^ shape.keys())} differ"
    for name, kind in shape.items():
        if isinstance(kind, dict):
            _check_shape(value[name], kind, f"{where}.{name}")
        else:
            assert isinstance(value[name], kind), f"{where}.{name} is {value[name]!r}"


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_status_command_reports_the_state_of_the_node(context):
    node = context.node(settings={"partitions": {"count": 4}}).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for number in range(5):
        anna.send(room, f"m{number}", "hello")
    since = anna.sync()["next_batch"]
    waiting = threading.Thread(
        target=lambda: anna.clone().sync(since=since, timeout=30_000), daemon=True
    )
    waiting.start()

    def is_idle(status):
        # Background jobs also append entries.
        is_applied = all(row["applied_index"] == row["last_index"] for row in status["partitions"])
        return is_applied and status["waiting_syncs"] >= 1

    report = eventually(node.status, "the sync is waiting and all entries are applied", 20, until=is_idle)
    _check_shape(report, STATUS_SHAPE, "status")
    assert report["ready"] is True and report["reasons"] == [], report
    assert report["server_name"] == "warbler.test" and report["connections"] >= 2, report
    assert report["log"]["entries_written"] > 5 and report["log"]["fsyncs"] > 0, report["log"]
    assert report["log"]["disk_bytes"] > 4_096 and report["state"]["disk_bytes"] > 4_096, report
    assert report["disk"]["free_bytes"] > 0 and report["keys"]["data_epoch"] == 1, report
    names = [row["partition"] for row in report["partitions"]]
    assert names == ["0", "1", "2", "3", "4", "audit", "keys"], names
    for row in report["partitions"]:
        _check_shape(row, PARTITION_SHAPE, f"partition {row['partition']}")
        assert row["leader"] and row["applied_index"] == row["commit_index"] == row["last_index"] > 0, row
    assert sum(row["last_index"] for row in report["partitions"]) > 10
    text = node.cli("status", "--partitions").stdout
    assert "Server name" in text and "PARTITION" in text, text
    anna.send(room, "end", "wakes the sync")
    waiting.join(10)
    node.stop()
