"""Registrations of application services, and a client that acts with a service's token."""

import json
import secrets
from urllib.parse import quote

import yaml

from .lazy import LazyModule
from .matrix import Client
from .node import SERVER_NAME

mautrix_config = LazyModule("mautrix.bridge.config")


def registration(name, url=None, users=None, aliases=None, **fields):
    """Returns a registration with the sender `name`. By default, it reserves the users and aliases that begin with
    `NAME_`. `users` and `aliases` replace those exclusive patterns, and `fields` replace whole fields."""
    namespaces = {
        "users": [{"regex": users or f"@{name}_.*", "exclusive": True}],
        "aliases": [{"regex": aliases or f"#{name}_.*", "exclusive": True}],
    }
    tokens = {"as_token": secrets.token_hex(32), "hs_token": secrets.token_hex(32)}
    return {"id": name, "url": url, "sender_localpart": name, "namespaces": namespaces, **tokens, **fields}


def generate_mautrix_registration(context, port):
    """Runs the generator of mautrix-python for a bridge with the bot `bridgebot` and the prefix `bridge_`, and returns
    the path of the file. Each run chooses new tokens and a new sender."""
    source, path = context.scratch / "mautrix.yaml", context.scratch / "mautrix-registration.yaml"
    settings = {
        "homeserver": {"domain": SERVER_NAME},
        "appservice": {"id": "bridge", "address": f"http://127.0.0.1:{port}", "bot_username": "bridgebot", "ephemeral_events": True},
        "bridge": {"username_template": "bridge_{userid}", "alias_template": "bridge_{groupname}"},
    }
    source.write_text(yaml.safe_dump(settings))
    config = mautrix_config.BaseBridgeConfig(str(source), str(path), str(source))
    config.load()
    config.generate_registration()
    config.save()
    return path


def update_file(node, name, path, **options):
    """Runs `warbler appservice update` without a confirmation, and returns the finished process."""
    path.chmod(0o600)
    return node.cli("appservice", "update", name, str(path), "--yes", "--json", **options)


def add_file(node, path, **options):
    """Runs `warbler appservice add` without a confirmation, and returns the finished process."""
    path.chmod(0o600)
    return node.cli("appservice", "add", str(path), "--yes", "--json", **options)


def write_registration(context, service):
    path = context.scratch / f"registration-{secrets.token_hex(4)}.yaml"
    path.write_text(yaml.safe_dump(service))
    return path


def add_service(context, node, service):
    """Adds a registration and returns the result of the command."""
    return json.loads(add_file(node, write_registration(context, service)).stdout)


def rotate_tokens(context, node, service, **options):
    """Runs `warbler appservice rotate` for the service that is named after its `id`."""
    path = write_registration(context, service)
    path.chmod(0o600)
    return node.cli("appservice", "rotate", service["id"], str(path), **options)


class ServiceClient(Client):
    """A client that sends an `as_token`, and `user_id` if it has a user."""

    def call(self, method, path, body=None):
        if self.user:
            path += f"{'&' if '?' in path else '?'}user_id={quote(self.user)}"
        return super().call(method, path, body)

    def register_user(self, name):
        """Registers a user of the service's namespace, without a device, and returns a client for that user."""
        body = {"type": "m.login.application_service", "username": name, "inhibit_login": True}
        user = self.post("/_matrix/client/v3/register", body)["user_id"]
        return ServiceClient(self.connection.port, user, self.token)


def as_user(node, service, user=None):
    """Returns a client that acts as a user of the service, by default as its sender."""
    return ServiceClient(node.port, user, service["as_token"])
