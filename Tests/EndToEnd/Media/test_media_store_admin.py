"""The commands, the metrics and the console's card of the media store."""

import json

import pytest

from harness.admin_commands import audit_entries, call_as_root, wait_for_audit_entry
from harness.alerts import firing
from harness.console import ConsoleCluster
from harness.defaults import FEW
from harness.doctor import check_ids, finding_of, run_doctor
from harness.eventually import eventually
from harness.matrix import Client
from harness.media_store import Bucket, add_store, store_status, wait_for_eviction, wait_for_offload
from harness.remotes import PASSWORD, start_minio

pytestmark = pytest.mark.timeout(400)
STORE = ("media", "store")


def _refused(node, message, *words):
    done = node.cli(*words, check=False, input="")
    assert done.returncode != 0 and message in done.stderr and PASSWORD not in done.stderr, done


def _offload_one_file(node, bucket):
    node.create_account("anna", PASSWORD)
    uri = Client.login(node.port, "anna", PASSWORD).post("/_matrix/media/v3/upload", bytes(2 << 20))["content_uri"]
    add_store(node, bucket.target, "1MiB")
    assert wait_for_offload(node)["stored_files"] == 1
    wait_for_eviction([node], 1 << 20)
    return uri


def _restart_without_space(node):
    node.stop()
    node.settings = {**node.settings, "storage": {"reserve_low_bytes": 1 << 44}}
    node.write_config()
    node.start()
    eventually(lambda: store_status(node)["nodes"][0].get("reachable"), "the node reports", 30)


def test_new_store_is_reported_with_its_cache(context):
    node = context.node(settings=FEW).start()
    target = context.scratch / "store"
    text = node.cli(*STORE, "add", str(target)).stdout
    assert f"{target} is active, with a cache of 10.0 GiB" in text and "NAME" not in text


def test_unusable_stores_are_refused_and_no_credential_is_recorded(context):
    bucket = Bucket(minio := start_minio(context, delay=0))
    node = context.node(settings=FEW).start()
    assert "no media store" in node.cli(*STORE, "status").stdout
    for command in ("remove", "repair"):
        _refused(node, "warbler media store add", *STORE, command)
    _refused(node, "rclone config", *STORE, "add", "unknown:media")
    _refused(node, "such as 500MiB", *STORE, "add", bucket.target, "--cache", "much")
    for arguments in ({"target": "relative"}, {"target": "/a\n"}, {"target": "/a" * 3000}, {"target": "/a", "cache_bytes": -1}):
        assert call_as_root(node, "media.store.add", arguments)["code"] == "E-ADMIN-ARGUMENT"
    minio.configure(secret_access_key="wrong")
    _refused(node, "rclone config", *STORE, "add", bucket.target)
    minio.configure(secret_access_key=PASSWORD, no_check_bucket="true")
    _refused(node, "check that the bucket", *STORE, "add", f"{minio.name}:absent/files")
    key = ("--recovery-file", str(context.scratch / "recovery"))
    node.cli("backup", "start", minio.target, *key)
    _refused(node, "contains a backup", *STORE, "add", minio.target)
    assert store_status(node)["state"] == "absent" and not bucket.listing()

    add_store(node, bucket.target, "1MiB")
    _refused(node, "contains a media store", "backup", "start", bucket.target + "/", *key)
    assert list(bucket.listing()) == ["files/media-store"]
    _refused(node, "already has", *STORE, "add", bucket.target + "2")
    _refused(node, "is in use", *STORE, "remove", "--force", "--yes")
    node.cli(*STORE, "remove")
    eventually(lambda: store_status(node)["state"] == "absent", "the store is removed", 120, interval=0.5)
    wait_for_audit_entry(node, action="media.store.add", subject=bucket.target)
    assert PASSWORD not in json.dumps(audit_entries(node)) + node.log_text()


def test_lost_storage_server_is_reported_and_its_replacement_is_filled_from_the_backup(context):
    bucket = Bucket(minio := start_minio(context, delay=0))
    console = ConsoleCluster(context, nodes=1, settings={"testing": {"alert_hold_seconds": 1}})
    node, operator = console.node, console.sign_in("operator")
    assert "Media store" not in operator.get("cluster").text
    node.cli("backup", "start", str(context.scratch / "backup"), "--recovery-file", str(context.scratch / "recovery"))
    _offload_one_file(node, bucket)
    assert f"{bucket.target}: active, 2.0 MiB stored" in node.cli("status").stdout
    assert "media-store" in check_ids(run_doctor(node), "passed")
    eventually(lambda: 'warbler_media_store_files{state="stored"} 1' in node.metrics_text(), "the file is counted", 30)
    assert node.metric("warbler_media_store_healthy") == 1
    console.look(console.window(operator, "cluster"), "media-store")

    replacement = Bucket(start_minio(context, "new", delay=0))
    minio.configure(endpoint=f"http://127.0.0.1:{replacement.proxy.port}")
    _refused(node, "media-store is missing", *STORE, "add", bucket.target)
    minio.process.kill()
    eventually(lambda: "media_store_failing" in dict(firing(node)), "the alert fires", 120, interval=0.5)
    assert "warbler_media_store_healthy 0" in node.metrics_text()
    assert node.cli(*STORE, "status", check=False).returncode == 2
    assert "degraded: media store unhealthy" in node.cli("status").stdout
    assert "cannot use" in finding_of(run_doctor(node), "media-store")["evidence"]
    assert f"{bucket.target} Status Needs attention" in operator.get("cluster").text
    console.look(console.window(operator, "cluster"), "media-store-outage")

    # A failed offload can raise the alert before the periodic probe reports the outage.
    eventually(lambda: not store_status(node)["nodes"][0]["reachable"], "the node reports the outage", 60)
    node.cli(*STORE, "add", bucket.target)
    assert json.loads(node.cli(*STORE, "repair", "--json", timeout=120).stdout) == {"repaired_files": 1, "lost_files": 0}
    assert len(replacement.objects()) == 1
    eventually(lambda: store_status(node)["healthy"], "the store is healthy", 60, interval=0.5)


def test_removal_with_a_lost_file_must_be_forced(context):
    bucket = Bucket(start_minio(context, delay=0))
    node = context.node(settings=FEW).start()
    uri = _offload_one_file(node, bucket)
    _restart_without_space(node)
    _refused(node, "has no space", *STORE, "remove")
    bucket.delete(*bucket.objects())
    done = node.cli(*STORE, "repair", "--json", check=False, timeout=120)
    assert (done.returncode, json.loads(done.stdout)) == (2, {"repaired_files": 0, "lost_files": 1, "lost_uris": [uri]})
    done = node.cli(*STORE, "repair", check=False, timeout=120)
    assert uri in done.stdout and "processed files 1, damaged files 1" in done.stderr
    eventually(lambda: node.metric("warbler_media_store_damaged_files") == 1, "the damage is reported", 30)
    assert "corrupt files: 1" in finding_of(run_doctor(node), "media-store")["evidence"]
    text = node.cli(*STORE, "remove", timeout=120).stdout
    assert "is being removed" in text and "NAME" not in text
    eventually(lambda: store_status(node)["nodes"][0].get("files_to_move_back") == 1, "the removal stalls", 30)
    _refused(node, "unchanged", *STORE, "remove", "--force")
    assert "given up" in node.cli(*STORE, "remove", "--force", "--yes").stdout
    assert "no media store" in node.cli(*STORE, "status").stdout


def test_store_that_exceeds_the_disk_can_be_given_up_only_while_it_is_unreachable(context):
    bucket = Bucket(start_minio(context, delay=0))
    node = context.node(settings=FEW).start()
    _offload_one_file(node, bucket)
    _restart_without_space(node)
    _refused(node, "is in use", *STORE, "remove", "--force", "--yes")
    with bucket.proxy.outage():
        eventually(lambda: store_status(node)["nodes"][0]["reachable"] is False, "the outage is reported", 120, interval=0.5)
        _refused(node, "has no space", *STORE, "remove")
        _refused(node, "unchanged", *STORE, "remove", "--force")
        assert "given up" in node.cli(*STORE, "remove", "--force", "--yes").stdout
        assert "no media store" in node.cli(*STORE, "status").stdout
    add_store(node, bucket.target, "1MiB")
    status = wait_for_offload(node)
    assert (status["stored_files"], status["damaged_files"], len(bucket.objects())) == (1, 0, 1)


def test_object_that_the_storage_server_cannot_read_is_reported_and_repaired(context):
    bucket = Bucket(minio := start_minio(context, delay=0))
    node = context.node(settings=FEW).start()
    node.cli("backup", "start", str(context.scratch / "backup"), "--recovery-file", str(context.scratch / "recovery"))
    anna, data = Client.register(node.port, "anna"), bytes(400_000)
    uri = anna.post("/_matrix/media/v3/upload", data)["content_uri"]
    add_store(node, bucket.target, 1)
    wait_for_eviction([node], 0)

    def download():
        with anna.clone(node.port) as client:
            return client.connection.request("GET", "/_matrix/client/v1/media/download/" + uri.removeprefix("mxc://"))

    # MinIO detects the corruption, and responds with status 503.
    (part,) = minio.root.glob(f"{bucket.name}/**/part.1")
    part.write_bytes(part.read_bytes()[::-1])
    assert download().status == 503
    eventually(lambda: store_status(node)["damaged_files"] == 1, "the damage is reported", 120, interval=1)
    assert json.loads(node.cli(*STORE, "repair", "--json", timeout=180).stdout) == {"repaired_files": 1, "lost_files": 0}
    eventually(lambda: store_status(node)["healthy"], "the store is healthy", 120, interval=1)
    assert download().body == data
