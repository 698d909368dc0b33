"""Tests of restore drills: scheduled, manual, and with only the recovery file, as after a disaster."""

import json
import os
import signal
import subprocess

import pytest

from harness import clock
from harness.backups import backup_status, parity_of, stored_files, wait_for_backup, wait_for_drill
from harness.corruption import with_flipped_bit
from harness.defaults import FEW
from harness.matrix import Client
from harness.node import binary


def _check_operator_errors_are_ignored(context, node, arguments):
    """Checks that a mistyped path or an interrupted drill does not count as a backup error."""
    typo = [str(context.scratch / "typo") if one.endswith("recovery") else one for one in arguments]
    assert node.cli(*typo, check=False).returncode == 1
    drill = subprocess.Popen(
        [binary("warbler"), *arguments, "--socket", node.socket],
        stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, start_new_session=True,
    )  # fmt: skip
    while "Restoring" not in drill.stderr.readline():
        assert drill.poll() is None
    os.killpg(drill.pid, signal.SIGINT)
    assert drill.wait(30) == 76, drill.stderr.read()
    assert backup_status(node)["targets"][0]["error"] is None, backup_status(node)


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_weekly_restore_drill_detects_a_corrupt_backup_and_alerts(context):
    node = context.node("one", settings=FEW).start()
    anna = Client.register(node.port, "anna")
    rooms = [anna.create_room(name=f"room {number}") for number in range(5)]
    for number in range(200):
        anna.send(rooms[number % 5], f"t{number}", f"{number} says")
    anna.close()
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    # With 30 days, a base backup would be due together with the next drill, and could supersede the corrupt object.
    node.cli("backup", "keep", "60")
    wait_for_backup(node)
    status = wait_for_drill(node, "passed")
    assert status["healthy"] and status["drills"][0]["recovery_key_tested_at"] is None, status
    assert status["drills"][0]["estimated_restore_seconds"] == status["drills"][0]["duration_seconds"] > 0
    assert node.metric("warbler_backup_drill_success") == 1
    assert node.metric("warbler_backup_healthy") == 1
    node.stop()

    # Eight days later, an object that has not been read since is corrupt in the target.
    corrupt = max(stored_files(target / "log") + stored_files(target / "merged"), key=lambda path: path.stat().st_size)
    # A missing parity file would make the background check read the object before the drill does.
    parity = parity_of(corrupt)
    parity.write_bytes(bytes(parity.stat().st_size))
    good = corrupt.read_bytes()
    corrupt.write_bytes(with_flipped_bit(good, -200))
    node.wrapper = clock.ahead(context, 8 * 24 * 3600)
    node.start()
    status = wait_for_drill(node, "failed")
    assert corrupt.name in status["targets"][0]["error"], status
    assert node.cli("backup", "status", check=False).returncode == 2
    assert node.metric("warbler_backup_drill_success") == 0
    assert "E-BACKUP-DRILL" in node.log_text()
    page = node.cli("backup", "report").stdout
    assert "FAILED. The automatic drill found an error" in page and corrupt.name in page, page
    corrupt.write_bytes(good)
    assert json.loads(node.cli("backup", "drill", "--json").stdout)["messages_decrypted"] > 60
    assert wait_for_drill(node, "passed")["healthy"]
    node.stop()

    node.wrapper = []
    node.start()
    # Run a full disaster recovery drill, which must leave no files behind.
    work_directory = context.scratch / "room"
    work_directory.mkdir()
    arguments = ["backup", "drill", "--recovery-file", str(key), "--work-dir", str(work_directory), "--json"]
    result = json.loads(node.cli(*arguments, timeout=120).stdout)
    assert result["messages_decrypted"] > 60 and not list(work_directory.iterdir()), result
    assert backup_status(node)["drills"][0]["recovery_key_tested_at"] is not None
    _check_operator_errors_are_ignored(context, node, arguments)
    page = context.scratch / "page"
    page.write_text(node.cli("backup", "report").stdout)
    context.note(next(line for line in page.read_text().splitlines() if line.startswith("Result:")))
    check = [binary("warbler"), "backup", "report", "--recovery-file", str(key), "--check", str(page)]
    assert subprocess.run(check, capture_output=True).returncode == 0
    page.write_text(page.read_text().replace("PASSED", "Passed"))
    assert subprocess.run(check, capture_output=True).returncode == 2
    node.stop()
