"""Tests of Specs/Recover/BackUp.md and Restore.md against an attacker who has everything that a node holds."""

import io
import json
import re
import shlex
import shutil
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from functools import partial
from pathlib import Path

import pytest

from harness import media
from harness.backup_thief import BackupThief
from harness.backups import (
    FAST_RETRY,
    PARITY,
    backup_status,
    export_snapshot,
    restore,
    restore_point,
    wait_for_backup,
    wait_for_files,
)
from harness.cluster import Cluster, admit_clients
from harness.defaults import FEW
from harness.doctor import check_ids, finding_of, run_doctor
from harness.eventually import eventually
from harness.haproxy import HAProxy
from harness.installed import Machine
from harness.matrix import Client, Refused
from harness.messages import read_messages
from harness.node import free_port
from harness.rclone import wait_for_port
from harness.remotes import PASSWORD, create_remote, start_minio
from harness.wire import Transport

RECOVER = Path(__file__).resolve().parents[3] / "Specs/Recover"
PAGE = (RECOVER / "BackUp.md").read_text() + (RECOVER / "Restore.md").read_text()


def _follow(remote, *starts):
    """Runs the `mc` commands of the page that begin with these words."""
    files = [remote.context.scratch / name for name in ("policy.json", "lifecycle.json")]
    for file, text in zip(files, re.findall(r"```json\n(.*?)```", PAGE, re.DOTALL), strict=True):
        file.write_text(text)
    for start in starts:
        ((command, source),) = re.findall(rf"^ +mc ({start}.*?)(?: < (.*))?$", PAGE, re.MULTILINE)
        text = (remote.context.scratch / source).read_text() if source else None
        remote.mc(*shlex.split(command), cwd=remote.context.scratch, input=text)


def _restrict(remote):
    remote.mc("admin", "user", "add", "minio", "warbler", PASSWORD)
    _follow(remote, "admin policy create", "admin policy attach")
    remote.configure(access_key_id="warbler")


def _filter_requests(remote):
    """Puts the documented HAProxy between MinIO and the nodes."""
    (section,) = re.findall(r"```haproxy\n(.*?)```", PAGE, re.DOTALL)
    remote.proxy.server_port = port = free_port()
    section = re.sub("bind .*", f"bind 127.0.0.1:{port}", section.replace(":9000", f":{remote.port}"))
    proxy = remote.context.cleanup.enter_context(HAProxy(remote.context.scratch, section))
    wait_for_port(proxy.process, port, "HAProxy")


def _abuse_extensions(remote, key):
    """Attacks a file through the nodes' endpoint, and returns the names of the attacks that changed its past."""
    s3, bucket = remote.client("warbler", port=remote.proxy.server_port), {"Bucket": remote.bucket}

    def history():
        found = s3.list_object_versions(**bucket, Prefix=key, Delimiter="/")
        versions = found.get("Versions", []) + found.get("DeleteMarkers", [])
        return sorted((one["LastModified"], one["VersionId"], one.get("ETag")) for one in versions)

    version, archive, member = history()[0][1], io.BytesIO(), tarfile.TarInfo(key)
    member.pax_headers = {"minio.versionId": version}
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(member)
    put, delete = partial(s3.put_object, Key=key, Body=b"pay"), partial(s3.delete_object, Key=key)
    past = {"X-Minio-Source-Mtime": "2020-01-01T00:00:00Z"}
    attacks = {
        "replace": (put, f"?versionId={version}", {}),
        "extract": (partial(put, Body=archive.getvalue()), "", {"X-Amz-Meta-Snowball-Auto-Extract": "true"}),
        "backdate": (put, "", past),
        "backdate-deletion": (delete, "", past),
        "hide": (partial(put, Key=str(Path(key).parent)), "", {}),
    }
    succeeded = []
    for name, (send, query, headers) in attacks.items():

        def add_query(request, query=query, **_):
            request.url += query
            # The request must not fail merely because boto3 sends more headers than rclone.
            for header in ("Expect", "x-amz-checksum-crc32", "x-amz-sdk-checksum-algorithm"):
                del request.headers[header]

        # MinIO obeys unsigned headers, and their removal leaves the signature valid.
        def add_headers(request, headers=headers, **_):
            request.headers.update(headers)

        before, hooks = history(), [("before-sign.s3", add_query), ("before-send.s3", add_headers)]
        for hook in hooks:
            s3.meta.events.register(*hook)
        with nullcontext() if headers else suppress(s3.exceptions.ClientError):
            send(**bucket)
        for hook in hooks:
            s3.meta.events.unregister(*hook)
        if history()[: len(before)] != before:
            succeeded.append(name)
    return succeeded


def _destroy(remote, thief):
    """Tries every way to destroy the backup, and returns a function that plants a newer valid manifest."""
    # These clients bypass the request filter, to test the policy.
    s3, forcing = (remote.client("warbler") for _ in range(2))
    bucket = {"Bucket": remote.bucket}
    pages = s3.get_paginator("list_object_versions").paginate(**bucket)
    versions = [{"Key": one["Key"], "VersionId": one["VersionId"]} for page in pages for one in page["Versions"]]
    first = next(one for one in versions if "/manifests/" in one["Key"])
    name, forged = thief.forge_manifest(Path(first["Key"]).name, s3.get_object(**bucket, **first)["Body"].read())

    def force(request, **_):
        request.headers["X-Minio-Force-Delete"] = "true"

    assert not _abuse_extensions(remote, first["Key"])
    forcing.meta.events.register("before-sign.s3", force)
    rule = {"Status": "Enabled", "Filter": {"Prefix": ""}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}
    for attempt in [
        partial(s3.put_bucket_versioning, VersioningConfiguration={"Status": "Suspended"}),
        partial(s3.put_bucket_lifecycle_configuration, LifecycleConfiguration={"Rules": [rule]}),
        partial(s3.put_bucket_policy, Policy="{}"),
        partial(forcing.delete_object, Key=remote.prefix),
        forcing.delete_bucket,
        *(partial(s3.delete_object, **one) for one in versions),
    ]:
        with pytest.raises(s3.exceptions.ClientError, match=r"AccessDenied|force-delete is forbidden"):
            attempt(**bucket)

    def write(key, body=b"pay"):
        # rclone would take this metadata for the time of the file.
        s3.put_object(**bucket, Key=key, Body=body, Metadata={"mtime": "1"})

    keys = sorted({one["Key"] for one in versions})
    with ThreadPoolExecutor(4) as pool:
        # The good versions of the manifests and of one object are not on the first page of a listing.
        flooded = [first["Key"], next(key for key in keys if "/base/" in key)]
        list(pool.map(write, keys + flooded * 1_001))
        list(pool.map(lambda key: s3.delete_object(**bucket, Key=key), keys))
    assert not s3.list_objects_v2(**bucket)["KeyCount"]
    return lambda: [write(f"{remote.prefix}/{key}", forged) for key in (f"manifests/{name}", "manifest-copy")]


def _untrusted(output):
    return {change: outcome for outcome, change in re.findall(r"^  \S+Z  (\w+) +(\S+)$", output, re.MULTILINE)}


def _is_erased(node, client):
    return "because it was erased" in node.cli("user", "reactivate", client.user, check=False).stderr


def _get(client, port, path):
    return client.clone(port).connection.request("GET", f"/_matrix/client/v3/{path}")


@pytest.mark.timeout(900)
@pytest.mark.parametrize("is_locked", [False, True], ids=["policy", "object-lock-and-alias"])
def test_following_the_page_restores_everything_from_before_the_attack(context, is_locked):
    remote = start_minio(context)
    remote.mc("rb", "minio/backups")
    _follow(remote, "mb", "ilm rule import", *["retention set"] * is_locked)
    _restrict(remote)
    _filter_requests(remote)
    (rule,) = remote.client().get_bucket_lifecycle_configuration(Bucket=remote.bucket)["Rules"]
    assert rule["NoncurrentVersionExpiration"] == {"NoncurrentDays": 14}
    assert rule["Expiration"] == {"ExpiredObjectDeleteMarker": True}
    create_remote(context, "offsite", "alias", remote="s3:backups")
    target = "offsite:chat" if is_locked else remote.target

    plain, context.transport = context.transport, Transport.HTTP2
    cluster = Cluster(context, 1 if is_locked else 3, FAST_RETRY | dict.fromkeys(["limits", "rate_limits", "detection"]))
    a, key = cluster.nodes["a"], context.scratch / "recovery"
    option = ["--recovery-file", str(key)]
    anna, bob, carl = (Client.register(a.port, name) for name in ("anna", "bob", "carl"))
    room, obsolete = anna.create_room(), anna.create_room()
    kept, purged = media.upload(anna, b"kept"), media.upload(carl, b"purged")
    anna.send(obsolete, "obsolete", "obsolete text")
    a.cli("backup", "start", target, *option)
    for number in range(12):
        anna.send(room, f"m{number}", f"message {number}")
        if number % 4 == 3:
            wait_for_backup(a)
    for node in cluster.running():
        eventually(lambda node=node: "backup-protection" in check_ids(run_doctor(node), "passed"), "doctor confirms")
    assert "erasure is final only" in a.cli("backup", "status").stdout
    expected, as_of = read_messages(anna, room), ["--as-of", restore_point()]

    # Genuine changes, and then those of the attacker.
    a.cli("user", "deactivate", bob.user, "--erase", "--yes")
    a.cli("keys", "shred-room", obsolete, "--yes")
    a.cli("media", "purge", f"mxc://{purged}", "--yes")
    a.cli("user", "lock", carl.user)
    anna.send(room, "ransom", "pay")
    a.cli("keys", "shred-room", room, "--yes")
    a.cli("user", "deactivate", anna.user, "--erase", "--yes")
    wait_for_backup(a)
    for node in cluster.running():
        node.kill()
    copies, manifests = (
        remote.client().list_object_versions(Bucket=remote.bucket, Prefix=f"chat/{name}")["Versions"]
        for name in ("manifest-copy", "manifests/")
    )
    assert len(copies) < sum(not one["Key"].endswith(PARITY) for one in manifests) - 1
    context.transport, thief = plain, BackupThief(a)
    plant = _destroy(remote, thief)
    refusing = context.node("refusing", settings=FEW)
    wiped = restore(refusing, key)
    plant()
    forged = restore(refusing, key)
    for result in (wiped, forged):
        assert result.returncode and "add --as-of" in result.stderr, result.stderr
    assert "Cannot use" in forged.stderr and "manifest" not in forged.stderr, "the forged manifest is not valid"

    _follow(remote, "admin user remove", "ilm rule remove")
    remote.mc("admin", "user", "add", "minio", "successor", PASSWORD)
    remote.mc("admin", "policy", "attach", "minio", "warbler-backup", "--user", "successor")
    create_remote(context, "stolen", "s3", **remote.settings, region="us-east-1")
    remote.configure(access_key_id="successor")
    machine = Machine(context, "machine")
    assert (done := machine.run("backup", "verify", *option, *as_of)).returncode == 0, done
    drill = a.cli("backup", "drill", *option, *as_of, "--work-dir", str(context.scratch), "--json", timeout=180)
    assert json.loads(drill.stdout)["messages_decrypted"]
    genuine = [f"erasure:{bob.user}", f"erasure:{obsolete}", f"purge:{carl.user}", f"lock:{carl.user}"]
    listed = _untrusted((done := machine.run(*machine.restoring(key), *as_of, "--dry-run")).stderr)
    assert {listed.get(one) for one in [*genuine, f"erasure:{room}", f"erasure:{anna.user}"]} == {"ignored"}, done
    assert "matches no untrusted" in restore(refusing, key, options=[*as_of, "--confirm", "lock:@typo:x"]).stderr

    confirm, answers = [f"--confirm={one}" for one in genuine], ["stolen:backups/next", "s3:backups/next"]
    output = machine.restore_at_terminal(key, "empty backup target", answers, *as_of, *confirm)
    assert {one for one, outcome in _untrusted(output).items() if outcome == "confirmed"} == set(genuine)
    assert "has the old credentials" in output
    assert _get(anna, machine.port, "sync").status == 403
    admit_clients(machine)
    assert _get(anna, machine.port, "sync").status == 401
    anna = Client.login(machine.port, anna.user)
    eventually(lambda: not json.loads(machine.cli("approval", "list", "--json").stdout)["approvals"], "all is erased")
    assert read_messages(anna, room) == expected
    assert "obsolete text" not in str(_get(anna, machine.port, f"rooms/{obsolete}/messages?dir=b").json())
    assert _is_erased(machine, bob) and json.loads(machine.cli("user", "show", "carl", "--json").stdout)["locked"]
    wait_for_files(machine)
    assert media.download(anna, kept) == b"kept"
    with pytest.raises(Refused, match="M_NOT_FOUND"):
        media.download(anna, purged)
    assert f"stolen {thief.public}" in Path(f"{key}.new").read_text()
    wait_for_backup(machine)
    assert [one["target"] for one in backup_status(machine)["targets"]] == answers[1:]


@pytest.mark.timeout(300)
def test_minio_is_protected_only_behind_the_request_filter(context):
    remote = start_minio(context, delay=0, bucket_options=["--with-lock"])
    _restrict(remote)
    node, option = context.node(settings=FEW).start(), ["--recovery-file", str(context.scratch / "recovery")]
    for key in ("open/log/1", "filtered/log/1"):
        remote.client().put_object(Bucket=remote.bucket, Key=key, Body=b"genuine")
    assert _abuse_extensions(remote, "open/log/1") == ["replace", "extract", "backdate", "backdate-deletion", "hide"]
    node.cli("backup", "start", remote.target, *option)
    eventually(lambda: "can backdate" in finding_of(run_doctor(node), "backup-protection")["evidence"], "doctor warns")
    node.cli("backup", "stop", remote.target)

    _filter_requests(remote)
    assert not _abuse_extensions(remote, "filtered/log/1")
    node.cli("backup", "start", "s3:backups/next", *option)
    wait_for_backup(node)
    eventually(lambda: "backup-protection" in check_ids(run_doctor(node), "passed"), "doctor confirms")


@pytest.mark.timeout(300)
def test_unprotected_targets_are_reported_and_refuse_an_earlier_time(context):
    remote = start_minio(context, delay=0, bucket_options=["--with-versioning"])
    remote.mc("mb", "minio/plain")
    remote.mc("mb", "--with-lock", "minio/lockable")
    create_remote(context, "admin", "s3", **remote.settings)
    create_remote(context, "layer", "crypt", remote="admin:lockable/layer", password=PASSWORD)
    _restrict(remote)
    node, key, snapshot = context.node(settings=FEW).start(), context.scratch / "recovery", context.scratch / "snapshot"
    unversioned = {
        str(context.scratch / "target"): "it is a directory",
        "admin:plain": "versioning is off",
        "layer:chat": "it is not an S3 bucket",
    }
    # The page's policy does not stop a forced deletion in a bucket without Object Lock.
    reasons = unversioned | dict.fromkeys(["admin:lockable/chat", remote.target], "the credentials can delete")
    for target, reason in reasons.items():
        node.cli("backup", "start", target, "--recovery-file", str(key))
        eventually(
            lambda: finding_of(run_doctor(node), "backup-protection")["evidence"], reason,
            until=lambda text, wanted=f"{target} ({reason}": wanted in text,
        )  # fmt: skip
        node.cli("backup", "stop", target)
    export_snapshot(node, snapshot, key)
    new, moment = context.node("new", settings=FEW), restore_point()
    for source in (*unversioned, snapshot):
        result = restore(new, key, source, options=["--as-of", moment])
        assert result.returncode and "needs an S3 bucket with versioning" in result.stderr, result.stderr
    assert "in the past" in restore(new, key, options=["--as-of", f"{time.gmtime().tm_year + 2}-01-01 00:00"]).stderr


@pytest.mark.timeout(180)
def test_deleting_the_newest_manifests_is_reported_and_undoes_no_erasure(context):
    node, key, target = context.node(settings=FEW).start(), context.scratch / "recovery", context.scratch / "target"
    anna, bob = Client.register(node.port, "anna"), Client.register(node.port, "bob")
    room = anna.create_room()
    anna.send(room, "secret", "erased text")
    assert "erased text" in str(_get(anna, node.port, f"rooms/{room}/messages?dir=b").json())
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    old = {path: path.read_bytes() for path in target.glob("manifests/*[0-9]")}
    node.cli("user", "deactivate", bob.user, "--erase", "--yes")
    node.cli("keys", "shred-room", room, "--yes")
    # A new writer stores the destroyed keys at once.
    node.stop()
    Client.register(node.start().port, "carl")
    wait_for_backup(node)
    node.stop()
    intact = restore(context.node("intact", settings=FEW), key)
    assert intact.returncode == 0 and "newer than" not in intact.stderr, intact.stderr

    for path in [*target.glob("manifests/*"), target / "manifest-copy"]:
        path.unlink()
    for path, content in old.items():
        path.write_bytes(content)
    new = context.node("new", settings=FEW)
    result = restore(new, key)
    assert result.returncode == 0 and re.search("newer than.*erased-keys", result.stderr), result.stderr
    new.start()
    assert [_get(one, new.port, "sync").status for one in (anna, bob)] == [200, 401]
    assert _is_erased(new, bob)
    assert "erased text" not in str(_get(anna, new.port, f"rooms/{room}/messages?dir=b").json())


@pytest.mark.timeout(180)
def test_following_the_page_restores_a_file_system_snapshot_with_new_keys(context):
    node, key, target = context.node(settings=FEW).start(), context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    node.stop()
    new, new_key = context.node("new", settings=FEW), context.scratch / "new-recovery"
    assert restore(new, key, shutil.move(target, context.scratch / "snapshot")).returncode == 0
    rotate, start = re.findall(r"^warbler (.*) new-recovery.txt$", PAGE, re.MULTILINE)
    new.start().cli(*rotate.split(), str(new_key), "--yes")
    new.cli(*start.replace("NEW-TARGET", str(context.scratch / "next")).split(), str(new_key))
    wait_for_backup(new)
    assert f"stolen {BackupThief(node).public}" in new_key.read_text()
