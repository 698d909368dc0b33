"""`helm upgrade` to another release under load, as Specs/Install/Containers.md#install-on-kubernetes describes it."""

import json

import pytest

from harness.debian import package
from harness.eventually import eventually
from harness.helm import CLIENT_PORT, HelmRelease, diagnostics
from harness.kubernetes import Kubernetes
from harness.matrix import Refused
from harness.node import DETECTION_KINDS, UNLIMITED
from harness.raft_snapshots import SHORT_SNAPSHOTS
from harness.traffic import Traffic

_MARKER = "/_warbler/test/v1/marker"


def _status(release):
    return json.loads(release.exec("warbler", "cluster", "status", "--json").stdout)


def _await_rollout(release, version):
    release.kubectl("rollout", "status", "statefulset/warbler", "--timeout=400s")
    eventually(
        lambda: [node.get("version") for node in _status(release)["nodes"]],
        f"all nodes run {version}",
        until=lambda found: found == [version] * 3,
        interval=1,
    )


def _upgrade(release, tag):
    release.exec("warbler", "cluster", "can-stop", "--wait", pod="warbler-2")
    release.helm("upgrade", image={"tag": tag})


def _check_that_the_broken_release_halts(release):
    def others():
        return [release.pods()[name]["metadata"]["uid"] for name in ("warbler-0", "warbler-1")]

    def failed_checks():
        events = release.kubernetes.get("events", "--field-selector=involvedObject.name=warbler-2")["items"]
        return sum(event.get("count", 1) for event in events if "status 5" in event["message"])

    before = others()
    _upgrade(release, "broken")
    # A rolling update that ignored the first failure would have continued before the third.
    eventually(failed_checks, "pod 2 fails the gate three times", 240, until=lambda count: count >= 3, interval=1)
    (container,) = release.pods()["warbler-2"]["status"]["containerStatuses"]
    assert not container["ready"] and others() == before
    assert _status(release)["upgrade"]["state"] == "mixed"
    release.kubernetes.run("helm", "rollback", "warbler")
    release.await_pods(3)
    assert others() == before


@pytest.mark.serial
@pytest.mark.timeout(1500)
def test_helm_halts_a_broken_release_then_upgrades_rolls_back_and_finalizes_under_load(context, image, all_images):
    (chart,) = package(context.scratch / "chart", "chart").glob("*.tgz")
    current = image.name.rpartition(":")[2]
    with Kubernetes(context.scratch / "kubernetes", all_images) as kubernetes, diagnostics(kubernetes):
        kubernetes.add_volumes(3)
        release = HelmRelease(kubernetes, chart)
        release.values["backup"] = {"target": "none"}
        release.values["upgrade"] = {"observeSeconds": 5}
        release.values["extraEnv"] = [{"name": "WARBLER_ALLOW_TESTING_SETTINGS", "value": "1"}]
        release.values["config"] |= {
            "server": {"registration": "open", "notices": False},
            "rate_limits": UNLIMITED,
            "detection": dict.fromkeys(DETECTION_KINDS, "off"),
            "testing": {**SHORT_SNAPSHOTS["testing"], "balance_seconds": 2},
        }
        release.install()
        release.await_members(3)
        traffic = Traffic(CLIENT_PORT)

        _check_that_the_broken_release_halts(release)
        _await_rollout(release, current)
        _upgrade(release, "next")
        _await_rollout(release, "0.11.1-test")
        kubernetes.run("helm", "rollback", "warbler")
        _await_rollout(release, current)
        _upgrade(release, "next")
        _await_rollout(release, "0.11.1-test")

        with traffic.clients[0].clone() as client:
            with pytest.raises(Refused, match="finalize"):
                client.put(_MARKER, {"value": 7})
            release.exec("warbler", "cluster", "finalize", "--without-backup")
            traffic.wait_for(1_000)
            client.put(_MARKER, {"value": 7})
        assert _status(release)["upgrade"]["feature_level"] == 4
        traffic.finish()
    context.note(traffic.summary())
