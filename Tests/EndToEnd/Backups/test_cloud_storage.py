"""Remotes that take their credentials from the platform, and remotes that cannot keep the promises on erasure."""

import json
import os
import threading
from datetime import datetime, timedelta, timezone
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from harness import media
from harness.backups import backup_status, restore, wait_for_backup
from harness.defaults import FEW
from harness.matrix import Client
from harness.media_store import Bucket, add_store, wait_for_offload
from harness.rclone import serve_webdav
from harness.remotes import PASSWORD, USER, destroy_rclone_configuration, start_minio

pytestmark = pytest.mark.timeout(300)


def _serve_credentials(context, token):
    """Starts the credentials endpoint of a container platform, and returns its URL."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            expiry = (datetime.now(timezone.utc) + timedelta(hours=1)).strftime("%Y-%m-%dT%H:%M:%SZ")
            is_allowed = self.headers["Authorization"] == token
            credentials = {"AccessKeyId": USER, "SecretAccessKey": PASSWORD, "Expiration": expiry}
            self.send_response(200 if is_allowed else 403)
            self.end_headers()
            self.wfile.write(json.dumps(credentials if is_allowed else {}).encode())

        def log_message(self, *_):
            pass

    server = context.cleanup.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    context.cleanup.callback(server.shutdown)
    return f"http://127.0.0.1:{server.server_port}/credentials"


def test_backup_media_store_and_restore_need_no_key_with_a_workload_identity(context, monkeypatch):
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", _serve_credentials(context, "the pod"))
    monkeypatch.setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN", "the pod")
    minio = start_minio(context, delay=0).configure(env_auth="true", access_key_id=None, secret_access_key=None)
    node, key, bucket = context.node(settings=FEW).start(), context.scratch / "recovery", Bucket(minio)
    node.cli("backup", "start", minio.target, "--recovery-file", str(key))
    add_store(node, bucket.target, 1 << 20)
    media.upload(Client.register(node.port, "anna"), media.content(100_000))
    wait_for_offload(node)
    assert bucket.objects()
    wait_for_backup(node)
    node.stop()
    assert "env_auth" in key.read_text() and PASSWORD not in key.read_text()

    destroy_rclone_configuration(context)
    new = context.node("new", settings=FEW)
    result = restore(new, key)
    assert result.returncode == 0, result.stderr
    assert "@anna:" in new.start().cli("user", "list").stdout


def test_unsuitable_remote_is_refused_as_a_new_target_but_an_existing_one_continues(context):
    directory, key = context.scratch / "storage", context.scratch / "recovery"
    serve_webdav(context, directory)
    node = context.node(settings=FEW).start()
    start = ("backup", "start", "--recovery-file", str(key))
    node.cli(*start, "away:old")
    wait_for_backup(node)

    with open(os.environ["RCLONE_CONFIG"], "a") as remote:
        remote.write("token = renewed\n")
    for command in (start, ("media", "store", "add")):
        refused = node.cli(*command, "away:new", check=False)
        assert refused.returncode == 1 and "a token that rclone renews" in refused.stderr, refused
    assert not (directory / "new").exists()
    node.cli(*start, "away:old")
    wait_for_backup(node)
    node.stop()

    new = context.node("new", settings=FEW)
    result = restore(new, key)
    assert result.returncode == 0 and "renewed" in key.read_text(), result.stderr
    new.start().cli("backup", "resume", "--recovery-file", str(key))
    assert [target["target"] for target in backup_status(new)["targets"]] == ["away:old"]
