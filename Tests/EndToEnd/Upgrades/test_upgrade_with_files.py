"""Files during and after the upgrade from 0.10.0. With WARBLER_PREVIOUS_BIN, the test runs that release's programs."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest

from harness import media
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.messages import ENCRYPTED, post_uri, redact
from harness.node import Release
from harness.prerequisites import program
from harness.traffic import Traffic
from harness.upgrades import wait_for_upgrade

API = "/_matrix/client/v3"
SETTINGS = {"partitions": {"count": 4}, "testing": {"expiry_interval_seconds": 1}, **media.MANY_TRANSFERS}
NAMES = ("anna", "bert", "carl", "dora", "otto")
_sizes = itertools.count(40)


@dataclass
class File:
    name: str
    uri: str
    content: bytes
    #: The users who can see the file in their apps. After the upgrade, nobody else can download it.
    readers: set


class Company:
    """Five users, of whom Otto is in no room. Each call of `share_files` creates new rooms with all kinds of files."""

    def __init__(self, node):
        self.users = {name: Client.register(node.port, name) for name in NAMES}
        self.files = []
        self.team = self._room("anna", "bert")

    def _room(self, creator, *members, **options):
        room = self.users[creator].create_room(invite=[self.users[name].user for name in members], **options)
        for name in members:
            self.users[name].join(room)
        return room

    def _upload(self, name, uploader, *readers):
        content = media.png(next(_sizes), 40)
        uri = "mxc://" + media.upload(self.users[uploader], content, "image/png")
        self.files.append(File(name, uri, content, set(readers)))
        return uri

    def share_files(self, avatar_owner):
        anna, bert, carl, dora, _ = self.users.values()
        private, other = self._room("anna", "bert"), self._room("bert", "carl")
        post_uri(anna, private, self._upload("attachment", "anna", "anna", "bert"))

        image, preview = (self._upload(name, "bert", "anna", "bert") for name in ("image", "thumbnail of the image"))
        content = {"msgtype": "m.image", "body": "image", "url": image, "info": {"thumbnail_url": preview}}
        bert.put(bert.room_path(private, f"send/m.room.message/{next(_sizes)}"), content)

        forwarded = self._upload("forwarded", "anna", "anna", "bert", "carl")
        post_uri(anna, private, forwarded)
        post_uri(bert, other, forwarded)

        copy = self._upload("forwarded, then deleted at its origin", "anna", "anna", "bert", "carl")
        original = post_uri(anna, private, copy)
        post_uri(bert, other, copy)
        redact(anna, private, original)

        redact(carl, other, post_uri(carl, other, self._upload("deleted", "carl", "carl")))

        # Carl is not in the uploader's room, but 0.10.0 has shown the file to the members of his room.
        pasted = self._upload("sent by a user who knew only the URI", "anna", "anna", "bert", "carl", "dora")
        post_uri(anna, private, pasted)
        post_uri(carl, self._room("carl", "dora"), pasted)

        former = self._room("anna", "dora")
        post_uri(anna, former, self._upload("seen before leaving", "anna", "anna", "dora"))
        dora.post(dora.room_path(former, "leave"), {})
        post_uri(anna, former, self._upload("sent after a member left", "anna", "anna"))

        anna.set_state(private, "m.room.avatar", {"url": self._upload("room avatar", "anna", "anna", "bert")})
        emote = self._upload("image pack", "anna", "anna", "bert")
        anna.set_state(private, "im.ponies.room_emotes", {"images": {"a": {"url": emote}}})
        owner, avatar = self.users[avatar_owner], self._upload(f"avatar of {avatar_owner}", avatar_owner, *NAMES)
        owner.put(f"{API}/profile/{owner.user}/avatar_url", {"avatar_url": avatar})

        # The server cannot see the reference in an encrypted message. Unlike Bert, Anna has just deleted a message.
        encrypted = self._room("anna", "bert", initial_state=[ENCRYPTED])
        ciphertext = {"algorithm": "m.megolm.v1.aes-sha2", "ciphertext": "x"}
        for name, readers in ("bert", NAMES), ("anna", ("anna", "bert")):
            self._upload(f"plain file of {name} in an encrypted message", name, *readers)
            self.users[name].put(anna.room_path(encrypted, f"send/m.room.encrypted/{next(_sizes)}"), ciphertext)

    def assert_readers_open(self, files, node):
        for name, user in self.users.items():
            with user.clone(node.port) as client:
                for file in files:
                    if name in file.readers:
                        assert media.statuses(client, file.uri) == media.SERVED, (name, file.name, node.root.name)
                        assert media.download(client, file.uri.removeprefix("mxc://")) == file.content

    def leaks(self, node):
        """Returns each user and file that the node serves although the user cannot see the file."""
        found = []
        for name, user in self.users.items():
            with user.clone(node.port) as client:
                hidden = [file for file in self.files if name not in file.readers]
                found += [(name, file.name) for file in hidden if media.statuses(client, file.uri) != media.REFUSED]
        return found


def _exchange_files(company, nodes, is_over, exchanged):
    """Anna sends a file, and Bert opens it on the next node. Each reader also opens one old file in every round.

    Only a node that is restarting may fail, and never with a refusal.
    """
    old_files, ports = itertools.cycle(list(company.files)), itertools.cycle(node.port for node in nodes)

    def request(name, action, *arguments):
        while True:
            try:
                with company.users[name].clone(next(ports)) as client:
                    return action(client, *arguments)
            except (OSError, Refused) as error:
                if isinstance(error, Refused) and error.status < 500:
                    raise AssertionError(f"{name}, {action.__name__}, {str(arguments)[:100]}: {error}") from error
                is_over.wait(0.1)

    while not is_over.wait(1):
        content = media.png(40, next(_sizes))
        new = File("sent under load", "mxc://" + request("anna", media.upload, content), content, {"anna", "bert"})
        request("anna", post_uri, company.team, new.uri)
        exchanged.append(new)
        for file in new, next(old_files):
            for name in file.readers:
                assert request(name, media.download, file.uri.removeprefix("mxc://")) == file.content, file.name


@pytest.mark.timeout(900)
def test_members_open_all_attachments_during_and_after_the_upgrade_and_outsiders_lose_access(context):
    program("vipsthumbnail", "libvips-tools")
    cluster = Cluster(context, 3, SETTINGS, release=Release.PREVIOUS)
    a, b, c = nodes = cluster.running()
    company = Company(a)
    company.share_files(avatar_owner="carl")
    traffic, is_over, exchanged = Traffic(a.port, rate=10), threading.Event(), []

    def wait_for_load():
        target = len(exchanged) + 3
        eventually(lambda: load.done() or len(exchanged) >= target, "more files are exchanged")
        assert not load.done(), load.exception()

    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(_exchange_files, company, nodes, is_over, exchanged)
        try:
            # The first node also returns to the previous release, with the files that it has accepted meanwhile.
            for node, release in (a, Release.CURRENT), (a, Release.PREVIOUS), *((one, Release.CURRENT) for one in nodes):
                node.cli("cluster", "can-stop", "--wait")
                node.restart_as(release)
                wait_for_load()
                company.assert_readers_open(company.files, node)
            wait_for_upgrade(cluster, state="pending", feature_level=2)
            company.share_files(avatar_owner="dora")
            b.cli("cluster", "finalize", "--without-backup")

            def leaks():
                company.assert_readers_open(company.files, c)
                return company.leaks(c)

            eventually(leaks, "the existing files are indexed", 180, until=lambda found: not found)
            wait_for_load()
        finally:
            is_over.set()
    load.result()
    traffic.finish([b.port, c.port], allow_failures=True)

    old_files = company.files
    # A refusal waits for all partitions, so the refusals of each exchanged file are checked on one node.
    for number, node in enumerate(nodes):
        company.assert_readers_open(old_files + exchanged, node)
        company.files = old_files + exchanged[number :: len(nodes)]
        assert company.leaks(node) == []
    context.note(f"{len(old_files) + len(exchanged)} files; {traffic.summary()}")
