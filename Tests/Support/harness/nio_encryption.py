"""matrix-nio devices that use end-to-end encryption."""

import asyncio
import io

from .defaults import PASSWORD
from .nio_clients import expect_ok, nio


class EncryptingClient:
    """A matrix-nio device that records which messages it could and could not decrypt."""

    def __init__(self, node, name, device):
        # The device lasts only for the test, so its keys stay in memory, off the disk that the nodes write to.
        config = nio.AsyncClientConfig(
            encryption_enabled=True, store=nio.store.SqliteMemoryStore, max_timeout_retry_wait_time=1
        )
        self.client = nio.AsyncClient(node.url, name, config=config)
        self.device = device
        self.read = set()
        self.unread = []
        self.client.add_event_callback(self._on_message, (nio.RoomMessageText, nio.MegolmEvent))

    async def _on_message(self, room, event):
        if isinstance(event, nio.MegolmEvent):
            self.unread.append(event.event_id)
        else:
            assert event.decrypted, f"{event.body} arrived unencrypted"
            self.read.add(event.body)

    async def register(self):
        response = await self.client.register(self.client.user, PASSWORD, device_name=self.device)
        assert isinstance(response, nio.RegisterResponse), response
        return self

    async def login(self):
        response = await self.client.login(PASSWORD, device_name=self.device)
        assert isinstance(response, nio.LoginResponse), response
        return self

    async def listen(self, timeout=0):
        """Syncs once, then uploads keys, queries keys and sends to-device messages as needed."""
        response = await self.client.sync(timeout=timeout)
        assert isinstance(response, nio.SyncResponse), response
        if self.client.should_upload_keys:
            await self.client.keys_upload()
        if self.client.should_query_keys:
            await self.client.keys_query()
        await self.client.send_to_device_messages()

    async def send_text(self, room, text, trusting=False):
        """Returns the event ID. With `trusting`, the call fails unless all recipient devices are verified."""
        response = await self.client.room_send(
            room, "m.room.message", {"msgtype": "m.text", "body": text}, ignore_unverified_devices=not trusting
        )
        assert isinstance(response, nio.RoomSendResponse), response
        return response.event_id

    async def wait_for(self, texts, seconds=30):
        async with asyncio.timeout(seconds):
            while not texts <= self.read:
                await self.listen(timeout=500)


async def sync_until(what, holds, *devices, seconds=30):
    """Syncs all `devices` until `holds()` is true."""
    try:
        async with asyncio.timeout(seconds):
            while not holds():
                await asyncio.gather(*(one.listen(timeout=300) for one in devices))
    except TimeoutError:
        raise AssertionError(f"timed out waiting until: {what}") from None


class RecordingDevice(EncryptingClient):
    """A device that records all received events by type."""

    def __init__(self, node, name, device):
        super().__init__(node, name, device)
        self.edits = {}
        self.files = {}
        self.reactions = set()
        self.redacted = set()
        self.typing = []
        client = self.client
        client.add_event_callback(self._on_edit, nio.RoomMessageText)
        client.add_event_callback(self._on_reaction, nio.ReactionEvent)
        client.add_event_callback(self._on_file, (nio.RoomEncryptedFile, nio.RoomEncryptedImage))
        client.add_event_callback(self._on_redaction, nio.RedactionEvent)
        client.add_ephemeral_callback(self._on_typing, nio.TypingNoticeEvent)
        client.add_to_device_callback(self._on_verification_start, nio.KeyVerificationStart)
        self.send_once, client.send = client.send, self._send_with_retries

    async def _send_with_retries(self, method, path, data=None, *more, **options):
        """Retries after a 503, which nodes return when they lose contact for seconds on a busy machine."""
        while True:
            response = await self.send_once(method, path, data, *more, **options)
            # A body that is streamed from a file is consumed by the first attempt.
            if response.status != 503 or not isinstance(data, (str, bytes, type(None))):
                return response
            response.release()
            await asyncio.sleep(0.2)

    async def _on_edit(self, room, event):
        content = event.source["content"]
        if "m.new_content" in content:
            self.edits[content["m.relates_to"]["event_id"]] = content["m.new_content"]["body"]

    async def _on_reaction(self, room, event):
        self.reactions.add((event.sender, event.reacts_to, event.key))

    async def _on_file(self, room, event):
        assert event.decrypted, f"{event.body} arrived unencrypted"
        self.files[event.body] = event

    async def _on_redaction(self, room, event):
        self.redacted.add(event.redacts)

    async def _on_typing(self, room, event):
        self.typing = event.users

    async def _on_verification_start(self, event):
        expect_ok(await self.client.accept_key_verification(event.transaction_id), nio.ToDeviceResponse)

    async def show(self, room, name, picture):
        """Encrypts an image on the device, uploads it and sends it to the room."""
        response, keys = await self.client.upload(io.BytesIO(picture), "image/png", name, True, filesize=len(picture))
        url = expect_ok(response, nio.UploadResponse).content_uri
        info = {"mimetype": "image/png", "size": len(picture)}
        content = {"msgtype": "m.image", "body": name, "info": info, "file": {**keys, "url": url}}
        response = await self.client.room_send(room, "m.room.message", content, ignore_unverified_devices=True)
        return expect_ok(response, nio.RoomSendResponse).event_id

    async def open(self, name):
        """Downloads a received file and returns its plaintext."""
        event = self.files[name]
        response = expect_ok(await self.client.download(event.url), nio.DownloadResponse)
        return nio.crypto.decrypt_attachment(response.body, event.key["k"], event.hashes["sha256"], event.iv)

    @property
    def name(self):
        return self.client.user_id, self.client.device_id

    def knows(self, other):
        user, device = other.name
        return device in self.client.device_store[user]

    def trusts(self, other):
        user, device = other.name
        return self.client.device_store[user][device].verified

    def shown(self, other):
        """Returns the emoji that this device shows while it verifies `other`."""
        sas = self.client.get_active_sas(*other.name)
        return sas and sas.established_sas and sas.get_emoji()

    async def confirm(self, other):
        number = self.client.get_active_sas(*other.name).transaction_id
        expect_ok(await self.client.confirm_short_auth_string(number), nio.ToDeviceResponse)
