"""The OAuth device authorization grant, which `warbler login` uses."""

from urllib.parse import urlencode

from .remote_cli import PREFIX, PUBLIC

DEVICE_GRANT_SETTINGS = {"partitions": {"count": 4}, "server": PUBLIC}


def post_form(node, endpoint, source=None, **fields):
    """Posts a form to an OAuth endpoint as the CLI does, optionally from the address `source`."""
    with node.connect() as connection:
        connection.source = source
        return connection.request("POST", PREFIX + endpoint, urlencode({"client_id": "warbler", **fields}).encode())


def redeem(node, codes, **more):
    """Requests the tokens for a device code."""
    grant = "urn:ietf:params:oauth:grant-type:device_code"
    return post_form(node, "token", grant_type=grant, device_code=codes["device_code"], **more)


def assert_cli_fails(remote_user, *words, saying, status=1):
    """Checks that a remote command exits with `status` and prints `saying`."""
    done = remote_user.cli(*words, check=False)
    assert done.returncode == status and saying in done.stderr, done
