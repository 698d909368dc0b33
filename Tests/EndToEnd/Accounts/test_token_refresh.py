"""Token refresh on any node, during a node failure and after a restore."""

import pytest

from harness.backups import restore
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.devices import KEY_ALGORITHM, Device, Phone
from harness.eventually import eventually
from harness.matrix import Client
from harness.refusals import token_refusal


def numbers(response_body):
    return [event["content"]["number"] for event in response_body.get("to_device", {}).get("events", [])]


@pytest.mark.timeout(180)
def test_tokens_refresh_on_every_node_despite_a_node_kill(context):
    three = Cluster(context, 2, FEW)
    # The third node issues short-lived access tokens.
    three.settings = {**FEW, "server": {"refreshable_access_token_lifetime_seconds": 5}}
    short_lived = three.add("c")
    three.wait_until(lambda status: status["failure_tolerance"] == 1)
    ports = [node.port for node in three.nodes.values()]
    ben = Device(Client.register(ports[0], "ben"), ports)
    anna = Client.register(ports[0], "anna")
    phone = Phone(anna.user, ports[:2])
    first = phone.login(refresh_token=True)
    assert first["expires_in_ms"] == 3_600_000, first
    phone.upload(["1", "2"])
    since = phone.sync()["next_batch"]

    # Kill the busiest leader during the refresh. The remaining nodes must respond.
    dead = three.busiest()
    alive = [node for node in three.nodes.values() if node is not dead]
    phone.ports = [node.port for node in alive]
    dead.kill()
    lost = phone.refresh()
    phone.ports = [node.port for node in alive if node is not short_lived]
    second = phone.refresh()
    assert len({response_body["refresh_token"] for response_body in (first, lost, second)}) == 3
    assert phone.refresh(first["refresh_token"]), "a refresh token must stay valid until its successor is used"
    phone.use_tokens(second)
    assert phone.call("GET", "/account/whoami")["device_id"] == "PHONE"
    for _ in phone.ports:
        assert phone.refresh(first["refresh_token"]), "the previous refresh token must stay valid for a day"
        assert phone.refresh(lost["refresh_token"]), "this token must stay valid, because a notification process may hold it"
    dead.start()
    three.wait_until(lambda status: status["failure_tolerance"] == 1)
    phone.ports = [dead.port]
    phone.use_tokens(phone.refresh())
    assert phone.call("GET", "/account/whoami")["device_id"] == "PHONE"

    # The client is offline for longer than the lifetime of its access token.
    phone.ports = [short_lived.port]
    last = phone.use_tokens(phone.refresh())
    assert last["expires_in_ms"] == 5_000, last
    phone.ports = ports

    def rejection():
        return token_refusal(lambda: phone.call("GET", "/account/whoami"))

    error = eventually(rejection, "the access token expires", 30)
    assert error["soft_logout"] is True, error
    for number in range(3):
        messages = {"messages": {phone.user: {"PHONE": {"number": number}}}}
        ben.call("PUT", f"/sendToDevice/m.test/{number}", messages)
    phone.login(refresh_token=True)
    response_body = phone.sync(since)
    assert numbers(response_body) == [0, 1, 2], response_body.get("to_device")
    assert response_body["device_one_time_keys_count"][KEY_ALGORITHM] == 2
    assert "soft_logout" not in phone.refusal(last["refresh_token"]), "a token from before the latest login caused a soft logout"
    phone.use_tokens(phone.refresh())
    assert numbers(phone.sync(response_body["next_batch"])) == []
    stale = phone.refresh_token
    for _ in range(2):
        phone.use_tokens(phone.refresh())
        phone.call("GET", "/account/whoami")
    assert "soft_logout" not in phone.refusal(stale), "a reused refresh token caused only a soft logout"
    for _ in phone.ports:
        # A node trusts its local replica for one second.
        eventually(rejection, "the reused refresh token ends the session")
    for client in (phone, ben, anna):
        client.close()


@pytest.mark.timeout(90)
def test_tokens_issued_after_the_backup_still_work_after_a_restore(context):
    old = context.node("old", settings=FEW).start()
    anna = Client.register(old.port, "anna")
    phone = Phone(anna.user, [old.port])
    phone.login(refresh_token=True)
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    old.cli("snapshot", "export", str(file), "--recovery-file", str(key))
    for _ in range(3):
        phone.use_tokens(phone.refresh())
        phone.sync()
    old.stop()

    new = context.node("new", settings=FEW)
    done = restore(new, key, file)
    assert done.returncode == 0, done.stderr
    new.start()
    phone.ports = [new.port]
    phone.sync()
    phone.use_tokens(phone.refresh())
    phone.sync()
    new.kill()
    new.start()
    phone.sync()
    phone.use_tokens(phone.refresh())
    phone.sync()
