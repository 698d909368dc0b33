"""Access ends with the action that should end it, and an approval serves only the device for which it was given."""

import base64
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.agents import ACCOUNT_PAGE, open_page, start_node
from harness.eventually import eventually
from harness.matrix import Client
from harness.push_gateway import PushGateway
from harness.remote_cli import recovery_codes_on, totp_code

API = "/_matrix/client/v3"


def whoami(client):
    return client.connection.request("GET", f"{API}/account/whoami").status


@pytest.mark.ci
@pytest.mark.parametrize("choice, status", [("", 401), ("yes", 200)], ids=["default", "kept"])
def test_first_second_factor_ends_devices_and_app_passwords_unless_the_user_keeps_them(context, choice, status):
    node = start_node(context)
    anna = Client.register(node.port, "anna")
    browser = open_page(node.url + ACCOUNT_PAGE, anna)
    password = recovery_codes_on(browser.post("account", do="addAppPassword", name="Bot"))[0]
    secret = recovery_codes_on(browser.post("account", do="beginAuthenticator"))[-1]
    assert browser.fill(code=totp_code(secret), keep_devices=choice).status == 200
    assert whoami(anna) == status
    login = {"type": "m.login.password", "user": "anna", "password": password}
    assert node.connect().request("POST", f"{API}/login", login).status == (200 if choice else 403)


@pytest.mark.ci
def test_approved_encryption_reset_serves_only_the_device_that_requested_it(context):
    node = start_node(context)
    anna = Client.register(node.port, "anna")
    thief = Client.login(node.port, "anna")

    def upload(client, seed):
        key = base64.b64encode(bytes([seed]) * 32).decode().rstrip("=")
        body = {"master_key": {"user_id": anna.user, "usage": ["master"], "keys": {f"ed25519:{key}": key}}}
        return client.connection.request("POST", f"{API}/keys/device_signing/upload", body)

    assert upload(anna, 1).status == 200
    browser = open_page(upload(anna, 2).json()["params"]["m.oauth"]["url"], anna)
    selected = re.findall(r'value="([^"]+)" selected', browser.page.body.decode())
    assert browser.post("account", do="allowReset", device=anna.device).status == 200
    assert upload(thief, 3).status == 401
    assert upload(anna, 2).status == 200
    assert selected == [anna.device]


def test_expired_session_receives_no_push_notifications(context):
    settings = {"server": {"max_session_age_seconds": 10}, "push": {"allowed_private_networks": ["127.0.0.1"]}}
    node = context.node(settings=settings).start()
    gateway = context.cleanup.enter_context(PushGateway())
    expired = Client.register(node.port, "anna")
    room = expired.create_room(preset="public_chat")
    expired.post(f"{API}/pushers/set", gateway.pusher("expired"))
    eventually(lambda: whoami(expired) == 401, "the session expires")
    Client.login(node.port, "anna").post(f"{API}/pushers/set", gateway.pusher("current"))
    ben = Client.register(node.port, "ben")
    ben.join(room)
    for number in range(3):
        event = ben.send(room, str(number), "hello")
        gateway.wait_until(lambda received: any(item.get("event_id") == event for item in received))
    assert {item["devices"][0]["pushkey"] for item in gateway.notifications if "event_id" in item} == {"current"}


def test_sync_that_is_waiting_when_its_session_expires_returns_no_message(context):
    node = context.node(settings={"server": {"max_session_age_seconds": 10}}).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    since = anna.connection.request("GET", f"{API}/sync?set_presence=offline").json()["next_batch"]
    with anna.clone() as poller, ThreadPoolExecutor(1) as pool:
        path = f"{API}/sync?since={since}&timeout=25000&set_presence=offline"
        waiting = pool.submit(poller.connection.request, "GET", path)
        eventually(lambda: whoami(anna) == 401, "the session expires")
        assert not waiting.done()
        Client.login(node.port, "anna").send(room, "late", "after the expiry")
        assert waiting.result().status == 401
