"""matrix-nio clients for unencrypted rooms, and checks of what they received."""

import asyncio
import itertools
import time

from .history import Send
from .lazy import LazyModule

nio = LazyModule("nio")
aiohttp = LazyModule("aiohttp")
#: The clients' timeout for one request.
TIMEOUT_SECONDS = 5
#: A filter whose limit is high enough for a reconnecting client to receive every missed message.
EVERYTHING = {"room": {"timeline": {"limit": 1_000}}}


class RecordingClient:
    """A nio client that records the messages that it sends and receives."""

    def __init__(self, node, scratch, history, name="alice", store="alice-store", request_timeout=60):
        directory = scratch / store
        directory.mkdir()
        # Disable automatic retries, so that the test decides when to repeat a send.
        config = nio.AsyncClientConfig(
            max_timeouts=0, max_limit_exceeded=0, store_sync_tokens=True, request_timeout=request_timeout
        )
        self.client = nio.AsyncClient(node.url, name, store_path=str(directory), config=config)
        self.name = name
        self.history = history
        self.received = {}
        self.received_changed = asyncio.Condition()
        self.listening = None
        self.numbers = itertools.count(1)
        self.client.add_event_callback(self._on_message, nio.RoomMessageText)

    async def _on_message(self, room, event):
        async with self.received_changed:
            assert event.event_id not in self.received, f"received twice: {event.event_id}"
            self.received[event.event_id] = event.source
            self.received_changed.notify_all()

    async def wait_to_receive(self, ids, seconds=30):
        async with self.received_changed:
            async with asyncio.timeout(seconds):
                await self.received_changed.wait_for(lambda: set(ids) <= self.received.keys())

    def listen(self):
        self.listening = asyncio.create_task(self.client.sync_forever(timeout=20_000))

    async def stop_listening(self):
        """Stops the sync loop, whether it is still running or has failed because the node exited."""
        self.listening.cancel()
        await asyncio.gather(self.listening, return_exceptions=True)

    async def send_text(self, room, body, transaction=None):
        """Sends a message with a known transaction ID and returns the `Send`, acknowledged or not."""
        number = next(self.numbers)
        send = Send(
            self.client.user_id, room, transaction or f"{self.name}-{number}", body, time.monotonic()
        )
        self.history.begin(send)
        await self.repeat(send)
        return send

    async def repeat(self, send):
        try:
            response = await self.client.room_send(
                send.room, "m.room.message", {"msgtype": "m.text", "body": send.body},
                tx_id=send.transaction,
            )  # fmt: skip
        except OSError:
            return  # No response: the outcome is unknown.
        except asyncio.TimeoutError:
            return
        if isinstance(response, nio.RoomSendResponse):
            self.history.acknowledge(send, response.event_id, time.monotonic())


def expect_ok(response, kind):
    """Returns the response after checking its type."""
    assert isinstance(response, kind), f"expected {kind.__name__}, got {response}"
    return response


async def read_history(client, room):
    """Returns every event of the room, oldest first, by paginating back from the newest sync token."""
    synced = expect_ok(await client.sync(full_state=True), nio.SyncResponse)
    events, token = [], synced.next_batch
    while token:
        page = expect_ok(
            await client.room_messages(room, start=token, limit=37), nio.RoomMessagesResponse
        )
        events += [event.source for event in page.chunk]
        token = page.end if page.chunk else None
    return events[::-1]


def check_against_history(events, received, history, user):
    """Checks that a client's received messages and acknowledged sends match the room's history."""
    by_id = {event["event_id"]: event for event in events}
    positions = {event["event_id"]: index for index, event in enumerate(events)}
    for event_id, source in received.items():
        assert event_id in by_id, f"{user} received {event_id}, which the history does not have"
        same = by_id[event_id]
        assert (source["sender"], source["content"]) == (same["sender"], same["content"])
    order = [positions[event_id] for event_id in received]
    assert order == sorted(order), f"{user} received events in a different order than the history"
    for send in history.snapshot():
        if send.sender == user:
            assert send.event in by_id, f"{send.event} was acknowledged to {user} but is missing"


class FailoverClient(RecordingClient):
    """A client that keeps sending and syncing when its node fails."""

    def __init__(self, node, context, history, name, store):
        super().__init__(node, context.scratch, history, name, store, TIMEOUT_SECONDS)
        self.is_over = False
        self.tasks = []

    def begin(self, room):
        self.tasks = [asyncio.create_task(self._talk(room)), asyncio.create_task(self._follow())]

    async def _talk(self, room):
        for number in itertools.count():
            if self.is_over:
                return
            send = await self.send_text(room, f"{self.name} says {number}")
            while send.event is None:
                await asyncio.sleep(0.1)
                await self.repeat(send)

    async def _follow(self):
        while True:
            try:
                await self.client.sync_forever(timeout=10_000, sync_filter=EVERYTHING)
            except (OSError, asyncio.TimeoutError, aiohttp.ClientError):
                # Retry after a short delay, as real clients do.
                await asyncio.sleep(0.2)

    async def end(self):
        """Stops sending after the current message. The client keeps syncing."""
        self.is_over = True
        await asyncio.wait_for(self.tasks[0], 60)
