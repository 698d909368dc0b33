"""Tests of the audit log: what it contains and omits, erasure and expiry, and syslog forwarding."""

import json
import os
import pwd
import signal
import socket
import subprocess
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness.audit_log import Rsyslog, audit, line, lines, verify_with_go
from harness.clock import ahead, restart_with_skew
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import binary
from harness.sites import Certificate
from harness.wire import is_listening

ERASED = "(erased)"
DAY = 86_400


def _offline(*arguments):
    result = subprocess.run([binary("warbler"), "audit", *arguments, "--json"], capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    return json.loads(result.stdout)


def _run_commands(node, commands):
    """Runs the commands over the admin socket, without a process for each, and returns the responses."""
    responses = []
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(node.socket)
        with connection.makefile("rw") as file:
            for command, arguments in commands:
                print(json.dumps({"command": command, "arguments": arguments}), file=file, flush=True)
                responses.append(json.loads(file.readline()))
    return responses


def _lock_and_unlock(node, name, times=1):
    """Locks and unlocks a user. Each repetition adds two audit entries."""
    for response in _run_commands(node, [("user.lock", {"name": name}), ("user.unlock", {"name": name})] * times):
        assert response["ok"], response


@contextmanager
def _in_background(*bodies):
    """Runs each function repeatedly in its own thread, and re-raises any exception on exit."""
    stop = threading.Event()

    def repeat(body):
        while not stop.is_set():
            body()

    with ThreadPoolExecutor(len(bodies)) as threads:
        running = [threads.submit(repeat, body) for body in bodies]
        try:
            yield
        finally:
            stop.set()
    for one in running:
        one.result()


@pytest.mark.timeout(180)
def test_audit_log_records_actions_and_verifies_with_go_tlog_after_erasure_and_expiry(context):
    node = context.node().start()
    anna, bert = node.create_account("anna", "her secret words"), Client.register(node.port, "bert")
    phone = Client.login(node.port, "anna", "her secret words")
    assert line(node, "login", actor=anna, address="127.0.0.1", device=phone.device)["method"] == "password"
    # Simulate sudo's environment. If the kernel's login UID is another user, that user is the
    # actor.
    login = Path("/proc/self/loginuid")
    caller_uid = int(login.read_text()) if login.exists() else os.getuid()
    caller_uid = 1 if caller_uid in (os.getuid(), 2**32 - 1) else caller_uid
    command = [binary("warbler"), "user", "lock", "anna", "--socket", node.socket]
    subprocess.run(command, env={"SUDO_UID": "1"}, check=True, capture_output=True)
    root = f"unix:{pwd.getpwuid(caller_uid).pw_name}"
    lock = line(node, "user.lock", actor=root, role="owner", subject=anna, before="active", after="locked")
    registration = line(node, "account.register", actor=bert.user)
    node.cli("keys", "rotate")
    assert [one["outcome"] for one in lines(node, "keys.rotate")] == ["started", "succeeded"]
    assert {one["outcome"] for one in lines(node, "audit.list")} == {"started", "succeeded"}
    node.cli("user", "lock", "nobody", check=False)
    line(node, "user.lock", outcome="failed", code="M_NOT_FOUND")
    _run_commands(node, [("report.close", {"name": "a decoy", "id": "the report"})])
    line(node, "report.close", subject="the report")

    node.stop()
    node.settings = {"server": {"registration": "token", "registration_token": "a-secret-of-the-settings"}}
    node.write_config()
    node.start()
    line(node, "config.change", setting="server.registration", before="open", after="token")
    assert [one["outcome"] for one in lines(node, "node.start")] == ["started", "succeeded"] * 2
    first, last = context.scratch / "first", context.scratch / "last"
    exported_count = audit(node, "export", first, "--include-identities")["entries"]
    everything = _offline("list", "--export", first, "--count", "10000")["entries"]
    assert len(everything) == exported_count and lock in everything
    for secret in ("her secret words", "a-secret-of", phone.token, bert.token):
        assert secret not in json.dumps(everything)
    leaves = b"".join(file.read_bytes() for file in (first / "tile/entries").rglob("*") if file.is_file())
    for personal in (anna, bert.user, phone.device, root):
        assert personal.encode() not in leaves, personal

    def entry_fields(one, *names):
        now = audit(node, "show", one["number"])
        return [now[name] for name in names]

    _lock_and_unlock(node, "bert", 270)
    node.cli("user", "deactivate", "anna", "--erase", "--yes")
    assert entry_fields(lock, "actor", "subject") == [root, ERASED]
    assert audit(node, "list", "--user", "anna")["entries"] == []
    assert entry_fields(registration, "actor", "address") == [bert.user, "127.0.0.1"]
    for days, actor in ((364, root), (396, ERASED)):
        node.stop()
        node.wrapper = ahead(context, days * DAY, uptime_speed=200 * DAY)
        node.start()
        expected = [ERASED, ERASED, actor]
        eventually(lambda: entry_fields(registration, "actor", "address") + entry_fields(lock, "actor") == expected, f"{days} days")
    line(node, "audit.expire")

    size = audit(node, "export", last)["entries"]
    node.cli("rebuild")
    node.stop()
    assert _offline("show", str(size), "--export", last)["number"] == size
    report = _offline("verify", last, "--checkpoint", first / "checkpoint")
    assert report["last_verified_entry"] == exported_count and f"entries {exported_count + 1} to {size}" in report["unverified"], report
    assert verify_with_go(context, last, first / "checkpoint") == size > 512
    context.note(f"{size} entries")


@pytest.mark.timeout(240)
def test_audit_log_aggregates_a_flood_of_failed_logins(context):
    # Every attempt reaches the per-account limit, which rejects most without hashing the password.
    limits = {"login_per_account_per_second": 1, "login_per_account_burst": 3}
    cluster = Cluster(context, 3, settings={"rate_limits": limits})
    a, b, c = nodes = cluster.running()
    anna = a.create_account("anna", "a long password")
    a.create_account("bert", "a long password")
    restart_with_skew(cluster, c, 3_600)
    guesses = []

    def guesser(node, name):
        connection = node.connect()

        def guess():
            body = {"type": "m.login.password", "user": name, "password": "a wrong one"}
            assert connection.request("POST", "/_matrix/client/v3/login", body).status in (403, 429)
            guesses.append(name)

        return guess

    began = time.monotonic()
    # The server delays responses after repeated failures, so a flood needs many connections.
    names = ["anna"] * context.pick(80, 250) + ["my-password"]
    with _in_background(*(guesser(node, name) for node in nodes for name in names)):
        _lock_and_unlock(c, "bert", 10)
        eventually(lambda: len(guesses) > context.pick(3_000, 60_000), "the flood", 180)
    rate = len(guesses) / (time.monotonic() - began)

    def all_counted():
        failed = lines(b, "login", outcome="failed")
        return sum(int(one["count"]) for one in failed) >= len(guesses) and failed

    failed = eventually(all_counted, "all failed logins are counted", 150, interval=0.5)
    counts = Counter()
    for one in failed:
        counts[one.get("subject")] += int(one["count"])
    assert counts == {anna: guesses.count("anna"), None: guesses.count("my-password")}, failed
    assert len({(one["time"], one.get("subject"), one["address"]) for one in failed}) == len(failed), failed
    lock_entries = lines(b, "user.lock")
    soon = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 60))
    assert len(lock_entries) == 10 and all(one["time"] < soon for one in lock_entries + failed), lock_entries + failed
    assert len(lines(b, "cluster.join")) == 2
    context.note(f"{len(guesses)} failed logins, {rate:.0f} a second, in {len(failed)} entries")


@pytest.mark.timeout(300)
@pytest.mark.long_timeout(1_200)
@pytest.mark.parametrize("outage_seconds", [pytest.param(3, marks=pytest.mark.ci), 60])
def test_syslog_receives_every_audit_entry_despite_an_outage(context, outage_seconds):
    receiver = Rsyslog(context.scratch / "rsyslog")
    cluster = Cluster(context, 3, settings={**FEW, "audit": receiver.settings})
    node = cluster.nodes["a"]
    node.create_account("bert", "a long password")

    def status():
        return audit(node, "status", check=False)

    def load():
        _lock_and_unlock(node, "bert")
        time.sleep(0.1)

    with _in_background(load):
        with receiver:
            node.cli("report", "close", "x\n<13>1 - - forged - - - \x1b[2J\u202e", check=False)
            eventually(receiver.numbers, "the first entries")
            if context.long:
                eventually(lambda: status()["syslog"]["last_delivered_entry"] > 1_500, "more than 1,500 entries are delivered", 400)
            # The receiver never reads what it is sent after this point.
            receiver.process.send_signal(signal.SIGSTOP)
            size = status()["entries"]
            eventually(lambda: status()["entries"] > size + 60, "entries are added while the receiver is paused")
        eventually(lambda: status()["syslog"]["error"], "the status reports the syslog error")
        time.sleep(context.pick(outage_seconds, 10 * outage_seconds))
    # Kill the audit partition's leader, so that another node must resume forwarding.
    for one in cluster.running():
        partitions = json.loads(one.cli("status", "--json").stdout)["partitions"]
        if any(each["leader"] and each["partition"] == "audit" for each in partitions):
            one.kill()
            break
    node = cluster.running()[0]
    size = line(node, "audit.list")["number"]
    with receiver:
        eventually(lambda: receiver.numbers() >= set(range(1, size + 1)), f"all of {size} entries")
        eventually(lambda: not status()["syslog"]["error"], "the syslog error clears")
        eventually(lambda: any("checkpoint" in one for one in receiver.messages()), "a checkpoint")
    injected = next(one for one in receiver.messages() if one.get("action") == "report.close")
    assert injected["subject"] == "x\ufffd<13>1 - - forged - - - \ufffd[2J\ufffd", injected
    context.note(f"{size} entries in {len(receiver.messages())} messages")


@pytest.mark.timeout(120)
def test_syslog_receiver_with_an_untrusted_certificate_receives_nothing(context):
    with Rsyslog(context.scratch / "rsyslog") as receiver:
        other = Certificate(context.scratch, ["localhost"])
        eventually(lambda: is_listening(receiver.port), "rsyslog listens")
        node = context.node(settings={"audit": {**receiver.settings, "syslog_ca_file": str(other.chain)}}).start()
        error = eventually(lambda: audit(node, "status", check=False)["syslog"]["error"], "the status reports the syslog error")
        assert "CERTIFICATE_VERIFY_FAILED" in error and not receiver.messages(), error
        assert "\nwarbler_audit_syslog_healthy 0\n" in node.metrics_text()
        assert node.metric("warbler_audit_syslog_backlog_entries") > 0
        assert node.cli("audit", "status", check=False).returncode == 2
