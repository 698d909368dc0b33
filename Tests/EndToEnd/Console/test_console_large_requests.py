"""Large bodies and slow actions in the console and the admin API."""

import http.client

import pytest

from harness.admin_api import PREFIX
from harness.console import ConsoleCluster
from harness.eventually import eventually

pytestmark = pytest.mark.timeout(240)


def test_large_body_is_read_only_for_a_verified_caller_and_a_command_that_takes_a_file(context):
    console = ConsoleCluster(context, nodes=1)
    owner = console.sign_in("owner")
    refusals = {
        PREFIX + "user.import": 401, "/_matrix/client/unstable/warbler/command": 401,
        "/console/users/import": 303, "/console/policies/change": 303, "/console/users/lock": 413,
    }  # fmt: skip
    for path, status in refusals.items():
        connection = http.client.HTTPConnection("127.0.0.1", console.node.port, timeout=20)
        context.cleanup.callback(connection.close)
        # Most of the body is never sent.
        connection.request("POST", path, b"x" * 20_000, {"Content-Length": str(4 << 20), "Authorization": "Bearer guess"})
        assert connection.getresponse().status == status, path
    assert "The form is too large" in owner.post("users/lock", name="x" * 20_000).text
    assert "has been imported" in owner.submit("users/import", csv="username\nanna" + " " * (1 << 20)).text


def test_result_of_a_slow_action_replaces_the_waiting_page(context):
    console = ConsoleCluster(context, settings={"testing": {"console_wait_milliseconds": 1}})
    owner = console.sign_in("owner")
    page = owner.submit("users/import", csv="\n".join(["username", *(f"user{number}" for number in range(100))]))
    assert "Still running" in page.text and "has been imported" in page.html
    window = console.window(owner, "users/sign-in-links")
    with window.arriving():
        window.click(".submit button")
    response = window.wait("Network.responseReceived", lambda event: event["type"] == "Document")["response"]
    assert "content-length" not in map(str.lower, response["headers"]), "the action was too fast for this test"
    assert "Total: 100" in window.text and "Still running" not in window.text
    console.look(window, "sign-in-links-result")
    window.ask("Page.setDownloadBehavior", behavior="allow", downloadPath=str(context.scratch))
    window.click("[download]")
    file = context.scratch / "sign-in-links.csv"
    eventually(lambda: file.exists() and file.read_text().count("https://") == 100, "the browser saves the links")
