"""Fills a Synapse with accounts, sessions, encryption keys, settings and files."""

import json
import random
from base64 import b64encode

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from . import media
from .defaults import PASSWORD
from .devices import API, KEY_ALGORITHM
from .matrix import Client
from .synapse import ADMIN, BRIDGE_TOKEN, PEPPER
from .synapse_world import DELETED, World, user_id

DEHYDRATED = "/_matrix/client/unstable/org.matrix.msc3814.v1/dehydrated_device"
#: bcrypt reads only 72 bytes, and NFKC changes the ligature.
_PASSWORDS = {"late": "seventy-two bytes are not enough " * 3, "leaver": "ﬁne Grüße aus 東京"}


def _encoded(data):
    return b64encode(data).decode().rstrip("=")


class _SigningKey:
    def __init__(self, generator, user, name=None):
        self.private, self.user = Ed25519PrivateKey.from_private_bytes(generator.randbytes(32)), user
        self.public = _encoded(self.private.public_key().public_bytes_raw())
        self.id = f"ed25519:{name or self.public}"

    def describe(self, **fields):
        return {"user_id": self.user, "keys": {self.id: self.public}, **fields}

    def sign(self, value):
        text = json.dumps(value, sort_keys=True, separators=(",", ":"))
        return value | {"signatures": {self.user: {self.id: _encoded(self.private.sign(text.encode()))}}}


def add_identity(generator, client):
    """Uploads new cross-signing keys, and returns the master, self-signing and user-signing keys."""
    master, own, others = (_SigningKey(generator, client.user) for _ in range(3))
    client.post(f"{API}/keys/device_signing/upload", {
        "master_key": master.describe(usage=["master"]),
        "self_signing_key": master.sign(own.describe(usage=["self_signing"])),
        "user_signing_key": master.sign(others.describe(usage=["user_signing"])),
        "auth": {"type": "m.login.password", "user": client.user, "password": PASSWORD},
    })  # fmt: skip
    return master, own, others


class Accounts:
    """The generator's users. `accounts[name]` is the client of a session, and `anna` is an administrator."""

    def __init__(self, synapse, seed):
        self.synapse, self.random, self.world = synapse, random.Random(seed), World()
        self.anonymous, self.clients = Client(synapse.port), {}
        for name in ("anna", "ben"):
            self.register(name)
        self.world.readers += ["anna", "ben"]
        synapse.sql(f"UPDATE users SET admin = 1 WHERE name = '{user_id('anna')}'")

    def __getitem__(self, name):
        return self.clients[name]

    def _add_session(self, name, response):
        self.world.sessions[name] = response
        self.clients[name] = self.world.client(name, self.synapse.port)
        return response

    def _end_session(self, name):
        self.world.dead_tokens[name] = self.world.sessions.pop(name)["access_token"]

    def register(self, name):
        password = _PASSWORDS.get(name, PASSWORD)
        body = {"username": name, "password": password, "auth": {"type": "m.login.dummy"}}
        self._add_session(name, self.anonymous.post(f"{API}/register", body))
        self.world.logins += [[name, "wrong password"], [name, password]]

    def log_in(self, name, **fields):
        body = {"type": "m.login.password", "user": name.split()[0], "password": PASSWORD}
        body["initial_device_display_name"] = f"{name} 📱"
        return self._add_session(name, self.anonymous.post(f"{API}/login", body | fields))

    def edit(self, name, **fields):
        assert self["anna"].connection.request("PUT", f"{ADMIN}/v2/users/{user_id(name)}", fields).status in (200, 201)

    def add_users(self):
        readers = ["late", "leaver", "banned", "invited", "stranger"]
        for name in (*readers, "erased", "closed", "locked", "suspended", "shadow"):
            self.register(name)
        self.world.readers += readers
        self.edit("ben", displayname="Ben Bär", threepids=[{"medium": "email", "address": "ben@example.org"}])
        self["ben"].put(f"{API}/profile/{user_id('ben')}/m.tz", {"m.tz": "Europe/Berlin"})
        self.edit("doctor", admin=True, external_ids=[{"auth_provider": "oidc-company", "external_id": "dwho"}])
        # Only old releases of Synapse registered names with capital letters.
        self.synapse.sql(
            f"INSERT INTO users (name, password_hash, creation_ts) SELECT '{user_id('Veteran')}', password_hash, "
            f"1450000000 FROM users WHERE name = '{user_id('ben')}'"
        )
        self.synapse.sql(
            f"INSERT INTO profiles (user_id, full_user_id, displayname) VALUES ('Veteran', '{user_id('Veteran')}', 'V')"
        )
        self.log_in("Veteran")
        self.world.logins += [[name, PASSWORD] for name in ("Veteran", "veteran", "doctor")]
        self.world.logins.insert(0, ["ben", PASSWORD + PEPPER])
        self._add_session("guest", self.anonymous.post(f"{API}/register?kind=guest", {}))
        self.bridge = Client(self.synapse.port, token=BRIDGE_TOKEN)
        body = {"type": "m.login.application_service", "username": "irc_joe", "inhibit_login": True}
        self.bridge.post(f"{API}/register", body)

    def add_sessions(self):
        self.log_in("ben laptop")
        self.log_in("ben second token", device_id=self["ben laptop"].device)
        tokens = self.world.refresh_tokens
        for kind in ("unused", "expired", "logged out", "lost response", "received response", "confirmed"):
            tokens[kind] = self.log_in(f"ben {kind}", refresh_token=True)["refresh_token"]
        for kind in ("lost response", "received response", "confirmed"):
            successor = self.anonymous.post(f"{API}/refresh", {"refresh_token": tokens[kind]})
            del self.world.sessions[f"ben {kind}"]
            if kind == "confirmed":
                # The first use of the new access token revokes the old refresh token.
                Client(self.synapse.port, token=successor["access_token"]).get(f"{API}/devices")
            if kind == "received response":
                tokens[kind] = successor["refresh_token"]
        self["ben logged out"].post(f"{API}/logout", {})
        self.synapse.sql(f"UPDATE access_tokens SET valid_until_ms = 1000 WHERE token = '{self['ben expired'].token}'")
        self._add_session("puppet", self["anna"].post(f"{ADMIN}/v1/users/{user_id('ben')}/login", {}) | {"user_id": ""})

    def _device_keys(self, user, device):
        key = _SigningKey(self.random, user, device)
        keys = key.describe(device_id=device, algorithms=["m.olm.v1.curve25519-aes-sha2", "m.megolm.v1.aes-sha2"])
        keys["keys"][f"curve25519:{device}"] = _encoded(self.random.randbytes(32))
        return key, keys

    def add_keys(self):
        anna, ben = self["anna"], self["ben"]
        # Ben replaces this identity below.
        add_identity(self.random, ben)
        signed_masters = {}
        for client in (anna, ben):
            device, keys = self._device_keys(client.user, client.device)
            fallback = {f"{KEY_ALGORITHM}:F": device.sign({"key": "F", "fallback": True})}
            client.post(f"{API}/keys/upload", {"device_keys": device.sign(keys), "fallback_keys": fallback})
            master, own, others = add_identity(self.random, client)
            signatures = {
                user: {key.public: others.sign(key.describe(usage=["master"]))} for user, key in signed_masters.items()
            }
            signatures[client.user] = {
                client.device: own.sign(keys), master.public: device.sign(master.describe(usage=["master"])),
            }  # fmt: skip
            assert not client.post(f"{API}/keys/signatures/upload", signatures)["failures"]
            signed_masters[client.user] = master
        for name in "MZAQ":
            ben.post(f"{API}/keys/upload", {"one_time_keys": {f"{KEY_ALGORITHM}:{name}": device.sign({"key": name})}})
        # This uses Anna's fallback key and Ben's first one-time key.
        anna.post(
            f"{API}/keys/claim", {"one_time_keys": {each.user: {each.device: KEY_ALGORITHM} for each in (anna, ben)}}
        )
        device, keys = self._device_keys(ben.user, "DRY")
        data = {"algorithm": "org.matrix.msc3814.v1.olm", "device_pickle": "pickle"}
        names = {"device_id": "DRY", "initial_device_display_name": "Dehydrated"}
        ben.put(DEHYDRATED, {**names, "device_data": data, "device_keys": device.sign(keys)})
        for number in range(12):
            anna.put(f"{API}/sendToDevice/org.example.note/{number}", {"messages": {ben.user: {"*": {"n": number}}}})

    def add_key_backups(self):
        """Creates three versions and deletes the first and the last."""
        ben = self["ben"]
        for text in (DELETED, "kept", DELETED):
            body = {"algorithm": "m.megolm_backup.v1.curve25519-aes-sha2", "auth_data": {"public_key": text}}
            version = ben.post(f"{API}/room_keys/version", body)["version"]
            sessions = {
                f"a/b+{number}": {
                    "first_message_index": number, "forwarded_count": number % 3, "is_verified": number % 2 == 0,
                    "session_data": {"ciphertext": f"{text} {self.random.random()}"},
                }
                for number in range(5)
            }  # fmt: skip
            rooms = dict.fromkeys(list(self.world.rooms.values())[:2], {"sessions": sessions})
            ben.put(f"{API}/room_keys/keys?version={version}", {"rooms": rooms})
            if text == DELETED:
                ben.call("DELETE", f"{API}/room_keys/version/{version}")

    def add_settings(self, room):
        ben, rules = self["ben"], f"{API}/pushrules/global"
        home = f"{API}/user/{ben.user}"
        ben.set_account_data("org.example.settings", {"zoom": 1.25, "list": [None, True, '\0 \\ " 🐦']})
        ben.set_account_data("m.direct", {user_id("anna"): [room]})
        ben.put(f"{home}/rooms/{room}/account_data/org.example.colour", {"colour": "red"})
        ben.put(f"{home}/rooms/{room}/tags/m.favourite", {"order": 0.25})
        ben.put(f"{home}/rooms/{room}/tags/u.work", {})
        for limit in (2, 7):
            ben.post(f"{home}/filter", {"room": {"timeline": {"limit": limit}}})
        for word in ("heron", "zebra", "albatross"):
            ben.put(f"{rules}/content/{word}", {"pattern": word, "actions": ["notify", {"set_tweak": "highlight"}]})
        conditions = [{"kind": "event_match", "key": "type", "pattern": "org.example.*"}]
        for kind in ("override", "underride"):
            ben.put(f"{rules}/{kind}/custom", {"conditions": conditions, "actions": []})
        ben.put(f"{rules}/room/{room}", {"actions": ["notify"]})
        ben.put(f"{rules}/sender/{user_id('doctor')}", {"actions": []})
        for rule in ("content/zebra", "override/.m.rule.suppress_notices"):
            ben.put(f"{rules}/{rule}/enabled", {"enabled": False})
        ben.put(f"{rules}/underride/.m.rule.call/actions", {"actions": []})

    def add_pusher(self):
        self["ben laptop"].post(f"{API}/pushers/set", {
            "kind": "http", "app_id": "app", "pushkey": "key", "app_display_name": "App", "lang": "en",
            "device_display_name": "Phone",
            "data": {"url": "http://127.0.0.1:9/_matrix/push/v1/notify", "format": "event_id_only"},
        })  # fmt: skip

    def add_media(self):
        anna, ben, files = self["anna"], self["ben"], self.world.media
        files["picture"] = media.upload(ben, media.png(64, 48), "image/png")
        files["large"] = media.upload(anna, self.random.randbytes(2_500_000))
        files["named"] = ben.post("/_matrix/media/v3/upload?filename=B%C3%A4r.json", {})["content_uri"][6:]
        files["quarantined"] = media.upload(ben, b"malware")
        anna.post(f"{ADMIN}/v1/media/quarantine/{files['quarantined']}", {})
        files["deleted"] = media.upload(ben, DELETED.encode())
        anna.call("DELETE", f"{ADMIN}/v1/media/{files['deleted']}")
        files["ownerless"] = media.upload(ben, b"a file without an owner")
        self.synapse.sql(
            f"UPDATE local_media_repository SET user_id = NULL WHERE media_id = '{files['ownerless'][-24:]}'"
        )
        self.synapse.sql("UPDATE local_media_repository SET created_ts = 1500000000000 WHERE user_id IS NULL")
        # This ID never receives content.
        ben.post("/_matrix/media/v1/create", {})
        ben.put(f"{API}/profile/{ben.user}/avatar_url", {"avatar_url": f"mxc://{files['picture']}"})

    def restrict_users(self):
        anna = self["anna"]
        self.world.media["of a closed account"] = media.upload(self["closed"], b"minutes")
        for name in ("erased", "closed"):
            anna.post(f"{ADMIN}/v1/deactivate/{user_id(name)}", {"erase": name == "erased"})
        self.edit("locked", locked=True)
        anna.put(f"{ADMIN}/v1/suspend/{user_id('suspended')}", {"suspend": True})
        anna.post(f"{ADMIN}/v1/users/{user_id('shadow')}/shadow_ban", {})
        self.world.logins.remove(["shadow", PASSWORD])
        for name in ("guest", "shadow", "puppet"):
            self._end_session(name)
