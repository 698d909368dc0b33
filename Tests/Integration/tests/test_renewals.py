"""Tokens that end, renewed at whichever node answers, while one dies and after a cluster came back."""

import pytest

from harness.cluster import Cluster
from harness.eventually import eventually
from harness.matrix import Client, Refused

from .test_devices import USUAL, Device
from .test_snapshots import FEW, restore

LOGIN = {"type": "m.login.password", "password": "a long password", "device_id": "PHONE"}


class Phone(Device):
    """A device that renews its tokens, at any of these nodes."""

    def __init__(self, user, ports):
        super().__init__(Client(ports[0], user, device="PHONE"), ports)

    def take(self, answer):
        """Goes on with other tokens."""
        for client in (self.account, *self.clients.values()):
            client.connection.token = answer["access_token"]
        self.refresh_token = answer.get("refresh_token")
        return answer

    def login(self, **more):
        identifier = {"type": "m.id.user", "user": self.user}
        return self.take(self.call("POST", "/login", {**LOGIN, "identifier": identifier, **more}))

    def renew(self, token=None):
        return self.call("POST", "/refresh", {"refresh_token": token or self.refresh_token})

    def refusal(self, token):
        """Whether somebody may keep what is on the phone, whose refresh token is void."""
        return refusal(lambda: self.renew(token))


def refusal(ask):
    """What a client is told whose token does not hold, or None."""
    try:
        ask()
    except Refused as refused:
        assert (refused.status, refused.errcode) == (401, "M_UNKNOWN_TOKEN"), refused
        return refused.answer
    return None


def numbers(answer):
    return [event["content"]["number"] for event in answer.get("to_device", {}).get("events", [])]


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_tokens_refresh_on_every_node_despite_a_node_kill(context):
    three = Cluster(context, 2, FEW)
    # What this one gives out ends soon.
    three.settings = {**FEW, "server": {"refreshable_access_token_lifetime_seconds": 5}}
    hasty = three.add("c")
    three.wait_until(lambda seen: seen["failure_tolerance"] == 1)
    ports = [node.port for node in three.nodes.values()]
    ben = Device(Client.register(ports[0], "ben"), ports)
    anna = Client.register(ports[0], "anna")
    phone = Phone(anna.user, ports[:2])
    first = phone.login(refresh_token=True)
    assert first["expires_in_ms"] == 3_600_000, first
    phone.upload(["1", "2"])
    since = phone.sync()["next_batch"]

    # The one that leads where most is recorded, while she renews: whoever is left answers her.
    dead = three.busiest()
    alive = [node for node in three.nodes.values() if node is not dead]
    phone.ports = [node.port for node in alive]
    dead.kill()
    lost = phone.renew()
    phone.ports = [node.port for node in alive if node is not hasty]
    second = phone.renew()
    assert len({answer["refresh_token"] for answer in (first, lost, second)}) == 3
    assert phone.renew(first["refresh_token"]), "it holds until what it gave is used"
    phone.take(second)
    assert phone.call("GET", "/account/whoami")["device_id"] == "PHONE"
    for _ in phone.ports:
        assert phone.renew(first["refresh_token"]), "the one before the last holds for a day"
        assert phone.renew(lost["refresh_token"]), "her notifications may have it"
    dead.start()
    three.wait_until(lambda seen: seen["failure_tolerance"] == 1)
    phone.ports = [dead.port]
    phone.take(phone.renew())
    assert phone.call("GET", "/account/whoami")["device_id"] == "PHONE"

    # She is away for longer than her token holds.
    phone.ports = [hasty.port]
    last = phone.take(phone.renew())
    assert last["expires_in_ms"] == 5_000, last
    phone.ports = ports

    def rejection():
        return refusal(lambda: phone.call("GET", "/account/whoami"))

    told = eventually(rejection, "the access token expires", 30)
    assert told["soft_logout"] is True, told
    for number in range(3):
        messages = {"messages": {phone.user: {"PHONE": {"number": number}}}}
        ben.call("PUT", f"/sendToDevice/m.test/{number}", messages)
    phone.login(refresh_token=True)
    answer = phone.sync(since)
    assert numbers(answer) == [0, 1, 2], answer.get("to_device")
    assert answer["device_one_time_keys_count"][USUAL] == 2
    assert "soft_logout" not in phone.refusal(last["refresh_token"]), "she has logged in since"
    phone.take(phone.renew())
    assert numbers(phone.sync(answer["next_batch"])) == []
    stale = phone.refresh_token
    for _ in range(2):
        phone.take(phone.renew())
        phone.call("GET", "/account/whoami")
    assert "soft_logout" not in phone.refusal(stale), "a copy of her login came back"
    for _ in phone.ports:
        # A node takes the word of its own copy for a second.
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
        phone.take(phone.renew())
        phone.sync()
    old.stop()

    new = context.node("new", settings=FEW)
    done = restore(new, key, file)
    assert done.returncode == 0, done.stderr
    new.start()
    phone.ports = [new.port]
    phone.sync()
    phone.take(phone.renew())
    phone.sync()
    new.kill()
    new.start()
    phone.sync()
    phone.take(phone.renew())
    phone.sync()
