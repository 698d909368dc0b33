"""Backup status, drills, snapshot exports and restores."""

import json
import re
import subprocess
import time

from .defaults import FEW
from .eventually import eventually
from .node import binary

#: Settings for a node that retries a failed backup target after one second, and takes one over in four.
FAST_RETRY = {**FEW, "testing": {"backup_retry_seconds": 1}}
#: The end of the name of a parity file.
PARITY = "-ec"


def backup_status(node):
    """Returns the output of `warbler backup status`, even if the backup is unhealthy."""
    return json.loads(node.cli("backup", "status", "--json", check=False).stdout)


def restore_point():
    """Returns a restore point that is later than all earlier writes and earlier than all later ones."""
    # Restore points have a resolution of one second.
    time.sleep(1.1 - time.time() % 1)
    moment = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime())
    time.sleep(1.1 - time.time() % 1)
    return moment


def control_leader(cluster):
    """Returns the leader of the control partition, which is the node that runs the backup."""
    (leader,) = (
        node for node in cluster.running()
        if any(
            one["leader"] and one["partition"] == "0"
            for one in json.loads(node.cli("status", "--json").stdout)["partitions"]
        )
    )  # fmt: skip
    return leader


def wait_for_backup(node):
    """Waits until the backup is healthy and complete, and returns the status of its first target."""
    return eventually(
        lambda: backup_status(node), "the backup is complete",
        until=lambda status: status["healthy"] and not any(status["targets"][0][one] for one in ("pending_entries", "pending_files")),
    )["targets"][0]  # fmt: skip


def stored_files(directory):
    """Returns the objects, manifests or uploaded files in a directory of a target, sorted and without parity files."""
    return sorted(path for path in directory.glob("*") if re.fullmatch(r"\d{16,}-\d{16,}|[0-9a-f]{64}", path.name))


def parity_of(file):
    return file.with_name(file.name + PARITY)


def without_parity(file):
    """Deletes the parity of a file in a target, so that any damage to the file is beyond repair. Returns the file."""
    parity_of(file).unlink(missing_ok=True)
    return file


def block_next_base_backup(target):
    """Creates a directory where the writer needs a file, and returns it."""
    number, term = stored_files(target / "base")[-1].name.split("-")
    obstacle = target / "base" / f"{int(number) + 1:016}-{term}.part"
    obstacle.mkdir()
    return obstacle


def key_copies(file):
    """Returns the paths of both copies of a key object."""
    number, term = file.name.split("-")
    return [file, file.with_name(f"{number}-{int(term) - 2**32:016}")]


def verify_backup(key):
    """Runs `warbler backup verify` with the recovery file `key` and returns the completed process."""
    command = [binary("warbler"), "backup", "verify", "--recovery-file", str(key)]
    return subprocess.run(command, capture_output=True, text=True, timeout=120)


def wait_for_drill(node, result):
    """Waits until the latest drill has this result, and returns the backup status."""
    return eventually(
        lambda: backup_status(node),
        f"the drill's result is {result}",
        until=lambda status: status["drills"][0]["result"] == result,
    )


def export_snapshot(node, file, key, *more):
    """Exports a snapshot and returns the command's JSON output."""
    done = node.cli("snapshot", "export", str(file), "--recovery-file", str(key), "--json", *more)
    return json.loads(done.stdout)


def restore(node, key, place=None, moment=None, keys_of=None, accept_loss=False, options=(), keep_sessions=True):
    """Restores `node` with the recovery file `key`, optionally from `place` and to the time `moment`.

    Most tests check which sessions a restore keeps, so they need `--keep-sessions`.
    """
    words = ["--restore", str(key), *options]
    if keep_sessions and "--as-of" not in options :
        words.append("--keep-sessions")
    if place:
        words += ["--from", str(place)]
    if moment:
        words += ["--to", moment]
    if keys_of:
        words += ["--restore-keys-as-of", keys_of]
    if accept_loss:
        words.append("--accept-loss")
    return subprocess.run(
        [*node.release.command("warblerd"), "--config", str(node.config), *words],
        capture_output=True, text=True, timeout=120,
    )  # fmt: skip


def wait_for_files(node, seconds=60):
    """Waits until a restored node has finished downloading the uploaded files."""
    eventually(
        lambda: backup_status(node).get("restoring_files"), "the uploaded files have arrived", seconds,
        until=lambda progress: progress is None, interval=0.5,
    )  # fmt: skip


def take_restore_point():
    """Returns the current second as a restore point, after waiting until it has passed."""
    now = time.time()
    time.sleep(1.05 - now % 1)
    return time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(now))
