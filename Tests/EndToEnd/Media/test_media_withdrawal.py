"""Tests that a file becomes unavailable when a moderator quarantines it or its uploader withdraws it."""

import pytest

from harness.audit_log import line
from harness.browser import Browser
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.login_pages import ACCOUNT_PAGE, log_in, press
from harness.matrix import Client, Refused
from harness.media import download, upload
from harness.network import Network
from harness.remote_cli import PASSWORD, PUBLIC
from harness.web import Web


def _status(client, media):
    try:
        download(client, media)
    except Refused as refused:
        return refused.status
    return 200


@pytest.mark.timeout(180)
def test_lagging_node_does_not_serve_a_quarantined_file(context):
    network = context.cleanup.enter_context(Network())
    cluster = Cluster(context, 3, FEW, network)
    a, _, lagging = cluster.nodes.values()
    anna = Client.register(lagging.port, "anna")
    media = upload(anna, b"a secret")
    a.cli("cluster", "transfer-leadership", "1")
    assert _status(anna, media) == 200
    network.isolate(lagging)
    a.cli("media", "quarantine", f"mxc://{media}")
    assert _status(anna, media) == 503
    network.heal()
    assert eventually(lambda: _status(anna, media), "the node catches up", until=lambda status: status != 503) == 404


def test_user_withdraws_only_their_own_upload_on_the_account_page(context):
    node = context.node(settings={**FEW, "server": PUBLIC}).start()
    anna, ben = (Client.register(node.port, name, PASSWORD) for name in ("anna", "ben"))
    own, kept, foreign = upload(anna, b"sent by mistake"), upload(anna, b"kept"), upload(ben, b"of ben")
    browser = Browser([node.port])
    browser.open(PUBLIC["public_base_url"] + "/_matrix/client/unstable/warbler/account")
    browser.fill(user="anna", password=PASSWORD)
    browser.follow("")
    page = browser.send(do="showFiles").body.decode()
    assert [media.split("/")[1] in page for media in (own, kept, foreign)] == [True, True, False]
    assert browser.send(do="withdrawFile", file=f"mxc://{foreign}").status == 400
    for _ in range(2):
        assert browser.send(do="withdrawFile", file=f"mxc://{own}").status == 200
    assert [_status(ben, media) for media in (own, kept, foreign)] == [404, 200, 200]
    line(node, "media.withdraw", actor=anna.user, subject=f"mxc://{own[:-12]}...", after="quarantined")
    node.cli("media", "release", f"mxc://{own}")
    assert _status(ben, own) == 200


@pytest.mark.timeout(180)
def test_list_of_uploaded_files_is_accessible_in_a_browser(context):
    with Web(context) as web:
        anna = Client.register(web.node.port, "anna", PASSWORD)
        media = upload(anna, b"sent by mistake")
        window = web.window(width=700)
        window.open(ACCOUNT_PAGE)
        log_in(window, "anna", PASSWORD)
        press(window, "Show my files")
        web.look(window, "files")
        with window.arriving():
            window.click("li button")
        assert "The file was withdrawn" in window.text and _status(anna, media) == 404
