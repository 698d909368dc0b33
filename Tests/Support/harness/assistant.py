"""An assistant, as its administrator and its users see it."""

import json
from uuid import uuid4

from .eventually import eventually
from .history import page_to_start
from .language_model import ScriptedModel
from .matrix import Client


def private_file(context, name, text):
    path = context.scratch / name
    path.touch(0o600)
    path.write_text(text)
    return str(path)


def say(client, room, body, **fields):
    """Sends a text message with additional fields, and returns its event ID."""
    content = {"msgtype": "m.text", "body": body} | fields
    return client.put(client.room_path(room, f"send/m.room.message/{uuid4()}"), content)["event_id"]


def in_thread(root):
    """Returns the fields that put a message into a thread."""
    return {"m.relates_to": {"rel_type": "m.thread", "event_id": root}}


def question_of(message):
    """Returns the ID of the event to which a message replies, or None."""
    return message.get("m.relates_to", {}).get("m.in_reply_to", {}).get("event_id")


def start_assistant(context, *options, node=None):
    """Starts a scripted model and, by default, a node. Returns the node, the model, the assistant and two users."""
    model = context.cleanup.enter_context(ScriptedModel())
    node = node or context.node().start()
    anna, ben = (Client.register(node.port, name) for name in ("anna", "ben"))
    return node, model, Assistant(node, model.url, *options), anna, ben


class Assistant:
    """An assistant that was added with `warbler assistant add`."""

    def __init__(self, node, url, *options, name="helper"):
        added = node.cli("assistant", "add", name, "--url", url, "--model", "small", *options, "--json")
        self.user = json.loads(added.stdout)["account"]
        #: The fields of a message that mention the assistant.
        self.mention = {"m.mentions": {"user_ids": [self.user]}}

    def invite(self, client, room):
        """Invites the assistant and waits until it has joined."""
        client.post(client.room_path(room, "invite"), {"user_id": self.user})
        self.wait_for_membership(client, room, "join")

    def wait_for_membership(self, client, room, membership):
        eventually(
            lambda: client.state(room, "m.room.member", self.user)["membership"] == membership,
            f"the assistant's membership is {membership}",
        )

    def shared_room(self, creator, *members, **options):
        """Creates a private room with the members and the assistant."""
        room = creator.create_room(preset="private_chat", invite=[member.user for member in members], **options)
        for member in members:
            member.join(room)
        self.invite(creator, room)
        return room

    def private_room(self, client):
        """Starts an encrypted direct chat as Element does, and joins the room to which the assistant then invites."""
        encryption = {"type": "m.room.encryption", "content": {"algorithm": "m.megolm.v1.aes-sha2"}}
        chat = client.create_room(
            preset="trusted_private_chat", is_direct=True, invite=[self.user], initial_state=[encryption]
        )
        self.wait_for_membership(client, chat, "leave")
        (room,) = eventually(lambda: client.sync().get("rooms", {}).get("invite"), "an invitation arrives")
        client.join(room)
        return room

    def messages(self, client, room):
        """Returns the content of the assistant's messages, oldest first."""
        events = page_to_start(client, room)
        return [one["content"] for one in events if (one["sender"], one["type"]) == (self.user, "m.room.message")]

    def reply(self, client, room, question, seconds=60):
        """Waits for the only reply to an event, and returns its content."""
        (reply,) = eventually(
            lambda: [one for one in self.messages(client, room) if question_of(one) == question],
            "the assistant replies", seconds,
        )  # fmt: skip
        return reply

    def ask(self, client, room, body, **fields):
        """Mentions the assistant and returns the content of its reply."""
        return self.reply(client, room, say(client, room, body, **self.mention, **fields))
