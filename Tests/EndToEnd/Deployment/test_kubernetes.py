"""The Helm chart on a real Kubernetes cluster. One test covers the life of a release, so Kubernetes starts once."""

import json
import re
import time

import pytest

from harness import media
from harness.debian import package
from harness.eventually import eventually
from harness.helm import PASSWORD, HelmRelease, diagnostics
from harness.kubernetes import Kubernetes
from harness.refusals import refusal

_RECOVERY_FILE = "/var/lib/warbler/warbler-recovery.txt"


def _object(kind, name, **fields):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}


def _install(release):
    kubernetes = release.kubernetes
    levels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")]
    release.kubectl("label", "namespace/default", *levels)
    kubernetes.add_volumes(12)
    kubernetes.add_volumes(1, "ReadWriteMany")
    claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    kubernetes.create(
        _object("PersistentVolumeClaim", "backup", spec=claim),
        _object("Secret", "rclone", stringData={"rclone.conf": "[offsite]\ntype = memory\n"}),
    )
    release.assert_refused("install", "A new server needs a backup", backup={})
    notes = release.install()
    # A rollback applies the manifest of a revision again, which must not bring back old keys.
    assert "kind: Secret" not in kubernetes.run("helm", "get", "manifest", "warbler").stdout
    release.await_members(3)
    assert kubernetes.get("pdb/warbler")["status"]["disruptionsAllowed"] == 1
    (invite,) = re.findall(r"kubectl (.* user invite .*)", notes)
    assert "https://example.org/" in release.kubectl(*invite.replace("NAME", "olga").split())
    assert f"cat {_RECOVERY_FILE}" in notes
    release.recovery_file = eventually(
        lambda: release.exec("cat", _RECOVERY_FILE, check=False).stdout, "pod 0 has started the backup", 60,
        until=lambda text: "/var/backups/warbler" in text, interval=1,
    )  # fmt: skip
    release.exec("rm", _RECOVERY_FILE)
    release.start_chat()
    release.picture = media.upload(release.account, media.png(640, 480), "image/png")
    thumbnail, _ = media.thumbnail(release.account, release.picture, 96, 96, "crop")
    assert media.png_size(thumbnail) == (96, 96)


def _upgrade_with_a_rolling_restart(release):
    keys, before = release.keys(), {pod["metadata"]["uid"] for pod in release.pods().values()}
    release.values["config"]["logging"] = {"format": "json"}
    release.helm("upgrade")
    release.kubectl("rollout", "status", "statefulset/warbler", "--timeout=240s")
    assert before.isdisjoint(pod["metadata"]["uid"] for pod in release.pods().values())
    assert release.keys() == keys


def _kill_all_pods(release):
    # kubectl can wait forever if the StatefulSet recreates a pod under the same name.
    release.kubectl("delete", "pods", "--all", "--grace-period=1", "--wait=false")
    release.await_pods(3)


def _lose_each_volume(release):
    for pod in ("warbler-0", "warbler-1", "warbler-2"):
        release.lose_volume(pod)
        release.await_pods(3)
    release.await_members(3)


def _lose_volume_0_while_the_others_are_down(release):
    # The uploaded file has reached the new volumes.
    eventually(lambda: release.exec("warbler", "cluster", "can-stop", check=False).returncode == 0, "pod 0 can stop")
    release.scale(1)
    release.lose_volume("warbler-0")
    release.await_waiting("warbler-0", "does not answer")
    release.scale(3)
    release.await_members(3)
    assert release.pods()["warbler-0"]["status"]["containerStatuses"][0]["restartCount"] == 0


def _scale_to_five_and_back(release):
    before = {pod["metadata"]["uid"] for pod in release.pods().values()}
    release.assert_refused("upgrade", "More than half of the nodes must remain", replicas=1)
    release.assert_refused("upgrade", "Cannot change serverName", serverName="example.com")
    release.helm("upgrade", replicas=5)
    release.await_members(5)
    release.check_messages()
    release.assert_refused("upgrade", "Change replicas in a separate upgrade", podAnnotations={"team": "chat"})
    release.helm("upgrade")
    release.await_members(3)
    assert {pod["metadata"]["uid"] for pod in release.pods().values()} == before


def _replace_pod_2_with_an_impostor(release):
    release.scale(2)
    # The cluster tolerates one failure again.
    release.check_messages()
    template = release.kubernetes.get("statefulset/warbler")["spec"]["template"]
    volumes = [volume for volume in template["spec"]["volumes"] if volume["name"] != "keys"]
    volumes += [{"name": "keys", "secret": {"secretName": "wrong", "defaultMode": 0o440}}]
    volumes += [{"name": "data", "emptyDir": {}}]
    spec = {**template["spec"], "hostname": "warbler-2", "subdomain": "warbler-peers", "volumes": volumes}
    spec["containers"][0]["env"][0] = {"name": "POD_NAME", "value": "warbler-2"}
    impostor = _object("Pod", "impostor", spec=spec)
    impostor["metadata"]["labels"] = template["metadata"]["labels"]
    wrong = _object("Secret", "wrong", data=release.keys(), stringData={"join.secret": "x" * 44})
    release.kubernetes.create(wrong, impostor)
    release.await_waiting("impostor", "rejected the join secret")
    release.kubectl("delete", "pod/impostor", "--grace-period=1")


def _uninstall_and_reinstall(release):
    keys = release.keys()
    release.uninstall()
    assert release.keys() == keys
    release.assert_refused("install", "More than half of the nodes must remain", replicas=1)
    release.assert_refused("install", "Cannot restore a backup", restore={"recoverySecret": "recovery"})
    release.install()
    release.await_members(3)
    assert release.keys() == keys


def _restore_after_losing_all_volumes(release):
    release.sender.end()
    # The test has no storage server, so it checks the rclone Secret here and backs up to a volume.
    assert release.exec("rclone", "listremotes").stdout.split() == ["offsite:"]
    recovery = {"warbler-recovery.txt": release.recovery_file}
    release.kubernetes.create(_object("Secret", "recovery", stringData=recovery))

    def is_complete():
        status = json.loads(release.exec("warbler", "backup", "status", "--json", check=False).stdout)
        (target,) = status["targets"]
        return status["healthy"] and target["pending_files"] == 0 and target["restorable_until"] >= ended_at

    ended_at = time.time() * 1000
    eventually(is_complete, "the backup has the last message", 120, interval=1)
    release.uninstall()
    release.kubectl("delete", "secret/warbler-keys")
    release.assert_refused("install", "the Secret warbler-keys with their root key does not")
    release.kubectl("delete", "pvc", "--selector=app.kubernetes.io/instance=warbler")
    release.install(restore={"recoverySecret": "recovery"})
    release.await_members(1)
    release.helm("upgrade")
    release.kubectl("rollout", "status", "statefulset/warbler", "--timeout=240s")
    release.await_members(3)
    with release.account.clone() as client:
        whoami = "/_matrix/client/v3/account/whoami"
        assert refusal(client.get, whoami).status == 403
        release.exec("warbler", "access", "remove", "0.0.0.0/0", "::/0")
        eventually(lambda: refusal(client.get, whoami).status == 401, "the clients are admitted")
    release.account = release.account.login(release.account.connection.port, "anna", PASSWORD)
    with release.account.clone() as client:
        assert media.download(client, release.picture) == media.png(640, 480)


@pytest.mark.serial
@pytest.mark.timeout(1500)
def test_release_loses_no_message_through_restarts_lost_volumes_scaling_and_reinstallation(context, image):
    (chart,) = package(context.scratch / "chart", "chart").glob("*.tgz")
    began = time.monotonic()
    with Kubernetes(context.scratch / "kubernetes", image.archive) as kubernetes, diagnostics(kubernetes):
        release = HelmRelease(kubernetes, chart)
        for step in (
            _install,
            _upgrade_with_a_rolling_restart,
            _kill_all_pods,
            _lose_each_volume,
            _lose_volume_0_while_the_others_are_down,
            _scale_to_five_and_back,
            _replace_pod_2_with_an_impostor,
            _uninstall_and_reinstall,
            _restore_after_losing_all_volumes,
        ):
            step(release)
            release.check_messages()
            print(f"{time.monotonic() - began:.0f} s: {step.__name__}", flush=True)
    context.note(f"{release.history.acknowledged} acknowledged messages in {time.monotonic() - began:.0f} s")
