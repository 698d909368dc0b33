"""Tests of a server that starts without its data."""

from urllib.parse import urlencode

import pytest

from harness.cluster import Cluster
from harness.matrix import Client
from harness.refusals import refusal, token_refusal
from harness.remote_cli import PASSWORD, PREFIX, PUBLIC
from harness.wire import Transport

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
    assert statuses() == [429, 429, 401, 401, 503, 503]
    with node.connect() as connection:
        unmarked_token = "wbt_1_" + "A" * 43
        assert connection.request("GET", f"{API}/sync", token=unmarked_token).status == 429
    node.stop()
    assert node.log_text().count("a token of another installation") == 1


@pytest.mark.timeout(180)
def test_client_of_an_earlier_installation_is_not_signed_out_but_can_sign_in_again(context):
    settings = {"partitions": {"count": 2}, "rate_limits": None, "limits": None}
    earlier = context.node("earlier", settings=settings).start()
    anna = Client.register(earlier.port, "anna")
    earlier.stop()
    first = context.node("a", settings=settings)
    first.add_tls_listener(Transport.TLS)
    nodes = Cluster(context, 3, settings, first_node=first.start()).running()
    Client.register(first.port, "anna")
    for node in nodes:
        returning = anna.clone(node.port)
        assert refusal(returning.sync).status == 429
        assert returning.post(f"{API}/logout", {}) == {}
        session = Client.login(node.port, "anna")
        session.post(f"{API}/logout", {})
        assert "soft_logout" not in token_refusal(session.sync)
