"""Tests of a server that starts without its data."""

from urllib.parse import urlencode

import pytest

from harness.matrix import Client
from harness.remote_cli import PASSWORD, PREFIX, PUBLIC

API = "/_matrix/client/v3"


@pytest.mark.ci
def test_server_without_accounts_does_not_sign_clients_out(context):
    node = context.node(settings={"server": PUBLIC, "partitions": {"count": 2}}).start()
    anna = Client.register(node.port, "anna", PASSWORD)
    login = {"type": "m.login.password", "user": "anna", "password": PASSWORD, "refresh_token": True}
    session = anna.post(f"{API}/login", login)
    refresh = {"refresh_token": session["refresh_token"]}
    form = urlencode({"grant_type": "refresh_token", "client_id": "any", **refresh}).encode()
    form_type = ["Content-Type: application/x-www-form-urlencoded"]

    def statuses():
        tokens = (anna.token, session["access_token"], "x", "a_bridge_token_" * 4)
        with node.connect() as connection:
            return [
                *(connection.request("GET", f"{API}/sync", token=token).status for token in tokens),
                connection.request("POST", f"{API}/refresh", refresh).status,
                connection.request("POST", f"{PREFIX}token", form, headers=form_type).status,
            ]

    assert statuses() == [200, 200, 401, 401, 200, 200]
    node.stop()
    node.data.rename(context.scratch / "unmounted")
    node.start()
    assert statuses() == [503] * 6
    node.cli("user", "create", "ben", "--generate-password")
    node.cli("user", "deactivate", "ben", "--erase", "--yes")
    assert statuses() == [401, 401, 401, 401, 401, 400]
    node.stop()
    assert node.log_text().count("this server has never had an account") == 1
