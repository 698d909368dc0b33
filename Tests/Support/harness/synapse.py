"""A real Synapse on the loopback interface, as the source of an import."""

import hashlib
import json
import os
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import yaml

from .eventually import eventually
from .node import SERVER_NAME, free_port
from .postgres import Postgres
from .prerequisites import not_installed
from .wire import is_listening

ADMIN = "/_synapse/admin"
BRIDGE_TOKEN = "token-of-the-bridge"
PEPPER = "black pepper"

_COMMAND = [sys.executable, "-m", "synapse.app.homeserver", "-c", "homeserver.yaml"]
_OFF = {"per_second": 100_000, "burst_count": 100_000}
_PROVIDER = {
    "idp_id": "company", "idp_name": "Company", "client_id": "synapse", "discover": False, "scopes": ["profile"],
    **dict.fromkeys(("issuer", "authorization_endpoint", "token_endpoint", "userinfo_endpoint"), "https://localhost:9"),
}  # fmt: skip
_SETTINGS = {
    **dict.fromkeys(("rc_message", "rc_registration", "rc_joins_per_room", "rc_room_creation", "rc_profile"), _OFF),
    "rc_key_requests": _OFF,
    "rc_login": dict.fromkeys(("address", "account", "failed_attempts"), _OFF),
    "rc_joins": dict.fromkeys(("local", "remote"), _OFF),
    "rc_invites": dict.fromkeys(("per_room", "per_user", "per_issuer"), _OFF),
    "enable_registration": True,
    "enable_registration_without_verification": True,
    "allow_guest_access": True,
    "bcrypt_rounds": 4,
    "password_config": {"pepper": PEPPER},
    "refreshable_access_token_lifetime": "1d",
    "trusted_key_servers": [],
    "ip_range_blacklist": [],
    "background_updates": {"sleep_enabled": False},
    "retention": {"enabled": True},
    "caches": {"sync_response_cache_duration": 0},
    "room_list_publication_rules": [{"action": "allow"}],
    "experimental_features": {"msc3814_enabled": True, "msc4222_enabled": True},
    "oidc_providers": [_PROVIDER],
    "modules": [{"module": "harness.synapse_gate.Gate"}],
}
BRIDGE = {
    "id": "bridge", "url": None, "as_token": BRIDGE_TOKEN, "hs_token": "unused", "sender_localpart": "bridge",
    "namespaces": {"users": [{"regex": "@irc_.*", "exclusive": True}], "aliases": [{"regex": "#irc_.*", "exclusive": True}]},
}  # fmt: skip


class Synapse:
    """A Synapse whose configuration comes from `--generate-config`. `database` is "sqlite" or "postgres"."""

    def __init__(self, context, database="sqlite", name="synapse", server_name=SERVER_NAME):
        packages = Path(sys.prefix) / "synapse"
        if not packages.exists():
            raise not_installed("Synapse")
        self.context, self.port, self.folder = context, free_port(), context.scratch / name
        self.folder.mkdir(exist_ok=True)
        self.config, self.log = self.folder / "homeserver.yaml", self.folder / "output.log"
        variables = {"PYTHONPATH": f"{packages}:{Path(__file__).parents[1]}", "no_proxy": "*"}
        self._options = {"cwd": self.folder, "env": os.environ | variables}
        self.postgres = Postgres(context, self.folder / "postgres") if database == "postgres" else None
        generate = ["--generate-config", "--server-name", server_name, "--report-stats=no"]
        subprocess.run([*_COMMAND, *generate], check=True, **self._options)
        self.settings = yaml.safe_load(self.config.read_text())
        self.settings["listeners"][0] |= {"port": self.port, "bind_addresses": ["127.0.0.1"]}
        if self.postgres:
            self.settings["database"] = {"name": "psycopg2", "args": self.postgres.login}
        bridge = self.folder / "bridge.yaml"
        bridge.write_text(json.dumps(BRIDGE))
        self.configure(**_SETTINGS, app_service_config_files=[str(bridge)])

    def configure(self, **settings):
        self.settings |= settings
        self.config.write_text(yaml.safe_dump(self.settings))

    def start(self):
        with self.log.open("w") as log:
            self.process = subprocess.Popen(_COMMAND, stdout=log, stderr=log, **self._options)
        self.context.cleanup.enter_context(self.process)
        self.context.cleanup.callback(self.process.kill)

        def is_ready():
            assert self.process.poll() is None, self.log.read_text()[-3_000:]
            return is_listening(self.port) and not self.sql("SELECT 1 FROM background_updates")

        eventually(is_ready, "Synapse has finished its background updates", 180, interval=0.3)
        return self

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def sql(self, statement):
        """Runs a statement and returns its rows."""
        if self.postgres:
            return self.postgres.sql(statement)
        with closing(sqlite3.connect(self.folder / "homeserver.db", timeout=60, isolation_level=None)) as database:
            return database.execute(statement).fetchall()

    def fingerprint(self):
        """Returns the digests of all files. For PostgreSQL, whose files change by themselves, it covers the rows."""
        files = {str(path.relative_to(self.folder)): path for path in self.folder.rglob("*") if path.is_file()}
        digests = {
            name: hashlib.sha256(path.read_bytes()).hexdigest()
            for name, path in files.items() if not name.startswith("postgres")
        }  # fmt: skip
        rows = "SELECT tablename, md5(table_to_xml(tablename::text, true, false, '')::text) FROM pg_tables"
        return digests | dict(self.sql(f"{rows} WHERE schemaname = 'public'") if self.postgres else ())
