"""The two SDKs of Element keep running while Warbler replaces Synapse behind a proxy."""

import re
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from harness import element_web
from harness.apps import App
from harness.defaults import FEW, PASSWORD
from harness.devices import API
from harness.element_x import sdk_environment
from harness.eventually import eventually
from harness.history import page_to_start
from harness.latency_proxy import LatencyProxy
from harness.matrix import Client
from harness.messages import ENCRYPTED
from harness.push_gateway import PushGateway
from harness.synapse import Synapse
from harness.synapse_import import TARGET, run_import

ELEMENT_X = Path(__file__).resolve().parents[2] / "Support/clients/element_x_member.py"


class ProxiedApp(App):
    """An SDK with its own proxy. Xena uses Element X, and the other users use Element Web."""

    def __init__(self, context, port, user, *options):
        self.user, self.proxy = user, LatencyProxy(context, port, 0)
        login = [f"http://127.0.0.1:{self.proxy.port}", user, PASSWORD, *options]
        if user == "xena":
            folder = context.scratch / str(self.proxy.port)
            super().__init__(context, [sys.executable, ELEMENT_X, folder, *login, "--reconnecting"], sdk_environment())
        else:
            super().__init__(context, element_web.command("element_web_member.cjs", *login), None)

    def wait_for(self, room, text):
        """Waits for a message without scrolling back."""
        eventually(lambda: self("texts", room), f"{self.user} reads {text}", until=lambda texts: text in texts)

    def read_history(self, room, history):
        self("scrolls_back", room)
        eventually(lambda: self("texts", room), f"{self.user} decrypts the history", until=history.__eq__)


@contextmanager
def _offline(*apps):
    with ExitStack() as stack:
        for app in apps:
            stack.enter_context(app.proxy.outage())
        yield


@pytest.mark.timeout(480)
def test_both_sdks_stay_signed_in_and_decrypt_their_history_after_the_cutover(context):
    synapse = Synapse(context).start()
    gateway = context.cleanup.enter_context(PushGateway())
    anna, wendy, xena = (Client.register(synapse.port, name, PASSWORD) for name in ("anna", "wendy", "xena"))
    room = anna.create_room(name="Harbour", preset="public_chat", initial_state=[ENCRYPTED])
    annex = anna.create_room(name="Annex", preset="public_chat")
    for client in (wendy, xena):
        client.join(room)
        client.join(annex)
    xena.post(f"{API}/pushers/set", gateway.pusher("xena"))

    def start(user, *options):
        app = ProxiedApp(context, synapse.port, user, *options)
        app("shows", ["Annex", "Harbour"])
        device = Client(synapse.port, token=app("token"))
        eventually(lambda: device.sync()["device_one_time_keys_count"]["signed_curve25519"], "the device has keys")
        return app

    readers = [start(user, "--expiring") for user in ("wendy", "xena")]
    recovery_keys = {app.user: app("enables_recovery") for app in readers}
    tablet, writer, history = start("xena", "--unsigned"), start("anna"), []
    apps = [*readers, writer, tablet]

    def say(app):
        history.append(f"message {len(history)}")
        app("sends", room, history[-1])
        return history[-1]

    with _offline(tablet):
        # The readers miss these messages, so their timelines have a gap with a token of Synapse.
        with _offline(*readers):
            for _ in range(60):
                say(writer)
        for app in readers:
            app.wait_for(room, history[-1])
            assert history[0] not in app("texts", room) and app("is_verified")
        for client in (wendy, xena):
            eventually(lambda: client.get(f"{API}/room_keys/version")["count"], "the room key is backed up")
        gateway.wait_until(lambda _: len(gateway.events()) == len(history))

        with _offline(*readers, writer):
            for client in (wendy, xena):
                client.post(client.room_path(annex, "leave"), {})
            synapse.stop()
            assert synapse.sql(
                "SELECT 1 FROM device_inbox JOIN access_tokens USING (user_id, device_id) "
                f"WHERE token = '{tablet('token')}' AND message_json LIKE '%m.room.encrypted%'"
            ), "the room key must still be queued for the tablet"
            gateway.notifications.clear()
            node = context.node(settings={**FEW, "push": TARGET["push"]}).start()
            run_import(node, synapse.config)
            for app in apps:
                app.proxy.server_port = node.port
                app.proxy.reset_counts()

        for app in readers:
            app("shows", ["Harbour"])
            app.read_history(room, history)
            assert any(re.search(r"/messages.*from=(s\d+|t\d+-\d+)_", path) for _, path in app.proxy.requests)

    # No device that has the room key is online, so only the queue and the backups can provide it.
    with _offline(*readers, writer):
        tablet.wait_for(room, history[-1])
        tablet.read_history(room, history)
        for user, key in recovery_keys.items():
            new = ProxiedApp(context, node.port, user, "--unsigned")
            new("shows", ["Harbour"])
            new("recovers", key)
            new.read_history(room, history)

    for sender in (*readers, writer):
        text = say(sender)
        for app in apps:
            app.wait_for(room, text)
    assert [app("was_signed_out") for app in apps] == [False] * 4
    assert [app("is_verified") for app in apps] == [True, True, False, False]
    from_wendy, _, from_anna = (event["event_id"] for event in page_to_start(anna.clone(node.port), room)[-3:])
    gateway.wait_until(lambda _: from_anna in gateway.events())
    assert gateway.events() == [from_wendy, from_anna]
