"""A history of sent messages and their acknowledgements, and a check of a room's timeline against it."""

import threading
from urllib.parse import quote


class Send:
    """One message under its transaction ID. `event` is None until it was acknowledged."""

    __slots__ = ("sender", "room", "transaction", "body", "begun", "ended", "event")

    def __init__(self, sender, room, transaction, body, begun):
        self.sender = sender
        self.room = room
        self.transaction = transaction
        self.body = body
        self.begun = begun
        self.ended = None
        self.event = None


class History:
    """All sends of a test, from many threads."""

    def __init__(self):
        self.lock = threading.Lock()
        self.grew = threading.Condition(self.lock)
        self.sends = []
        self.acknowledged = 0

    def begin(self, send):
        with self.lock:
            self.sends.append(send)

    def acknowledge(self, send, event, ended):
        with self.grew:
            if send.event is None:
                self.acknowledged += 1
            assert send.event in (
                None,
                event,
            ), f"{send.transaction} was acknowledged as {send.event}, and later as {event}"
            send.event = event
            send.ended = send.ended or ended
            self.grew.notify_all()

    def wait_for(self, count, seconds):
        """Waits until `count` sends are acknowledged in total. Returns false on timeout."""
        with self.grew:
            return self.grew.wait_for(lambda: self.acknowledged >= count, seconds)

    def snapshot(self):
        """Returns the sends that have been acknowledged so far."""
        with self.lock:
            return [send for send in self.sends if send.event is not None]

    def unanswered(self):
        with self.lock:
            return [send for send in self.sends if send.event is None]


def check_room(events, sends, complete=True):
    """Checks a room's complete timeline (oldest first) against the responses that its senders received.

    Every acknowledged send must appear once, with the returned event ID and its content. A send that began after
    another was acknowledged must come after it. No transaction may appear twice. With `complete`, the timeline must not
    contain any other message.
    """
    ids = [event["event_id"] for event in events]
    assert len(ids) == len(set(ids)), "an event ID appears twice in the history"
    position = {event_id: index for index, event_id in enumerate(ids)}
    bodies = {}
    for event in events:
        if event["type"] == "m.room.message":
            bodies.setdefault((event["sender"], event["content"].get("body")), []).append(event)
    twice = [key for key, found in bodies.items() if len(found) > 1]
    assert not twice, f"sent once but stored more than once: {twice[:3]}"
    acknowledged_sends = [send for send in sends if send.event is not None]
    for send in acknowledged_sends:
        assert (
            send.event in position
        ), f"lost: {send.event}, acknowledged for {send.transaction} of {send.sender}"
        event = events[position[send.event]]
        assert (
            event["sender"] == send.sender and event["content"].get("body") == send.body
        ), f"{send.event} differs from the content that was sent: {event}"
    # In timeline order, no send may have begun after a later send was acknowledged.
    latest_begin = None
    for send in sorted(
        (send for send in acknowledged_sends if send.ended is not None), key=lambda send: position[send.event]
    ):
        if latest_begin is not None and send.ended < latest_begin.begun:
            raise AssertionError(
                f"order: {latest_begin.event} began after {send.event} was acknowledged, but precedes it"
            )
        if latest_begin is None or send.begun > latest_begin.begun:
            latest_begin = send
    if complete:
        known = {(send.sender, send.body) for send in sends}
        unexpected = [key for key in bodies if key not in known]
        assert not unexpected, f"unexpected messages: {unexpected[:3]}"


def page_to_start(client, room, limit=200, start=None):
    """Returns the room's complete timeline from /messages, oldest first."""
    events, token, pages = [], start, 0
    while True:
        path = f"/_matrix/client/v3/rooms/{quote(room)}/messages?dir=b&limit={limit}"
        if token:
            path += f"&from={quote(token)}"
        response_body = client.get(path)
        events += response_body["chunk"]
        pages += 1
        assert pages < 100_000, "paging does not end"
        token = response_body.get("end")
        if not token:
            return events[::-1]
