"""The published, unmodified SDK of Element X, with each device on a different node of three.

The SDK uses only sliding sync, on three connections at once, and has no other source of room state.
"""

import subprocess
import sys
from pathlib import Path

import pytest

from harness.browser import Browser
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.element_x import sdk_environment
from harness.mail import MailServer
from harness.matrix import Client

PASSWORD = "correct horse battery"
PROGRAM = Path(__file__).resolve().parents[2] / "Support/clients/element_x.py"


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_element_x_sdk_encrypts_and_recovers_history_on_three_nodes(context):
    variables = sdk_environment()
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    for node, name in ((a, "anna"), (b, "ben")):
        Client.register(node.port, name, PASSWORD).close()
    arguments = [PASSWORD, "anna", a.url, "ben", b.url, c.url]
    done = subprocess.run(
        [sys.executable, str(PROGRAM), str(context.scratch), *arguments],
        env=variables, capture_output=True, text=True, timeout=170,
    )  # fmt: skip
    passed = [line for line in done.stdout.splitlines() if line.startswith("held:")]
    assert done.returncode == 0, f"{done.stdout}{done.stderr[-4_000:]}"
    context.note(f"{len(passed)} steps passed")


@pytest.mark.timeout(180)
def test_device_stays_signed_in_and_decrypts_its_history_after_a_password_reset(context):
    variables, mail = sdk_environment(), MailServer(context)
    node = context.node(settings=FEW | mail.settings)
    node.settings["server"] = {**node.settings.get("server", {}), "public_base_url": node.url}
    node.write_config()
    node.start()
    for name in "anna", "ben":
        node.create_account(name, PASSWORD)
    node.cli("user", "edit", "anna", "--email", "anna@corp.example")
    arguments = [PASSWORD, "anna", node.url, "ben", node.url, node.url, "--pause"]
    process = subprocess.Popen(
        [sys.executable, str(PROGRAM), str(context.scratch), *arguments],
        env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
    )  # fmt: skip
    context.cleanup.callback(process.kill)
    assert "paused\n" in process.stdout

    browser = Browser([node.port])
    browser.open(f"{node.url}/reset")
    browser.fill(email="anna@corp.example")
    browser.open(mail.wait_for("anna@corp.example", "Reset your password").link("/reset?"))
    browser.fill(password="another long password")
    Client.login(node.port, "anna", "another long password").close()
    output = process.communicate("\n", timeout=130)[0]
    assert process.returncode == 0 and "held: anna decrypts her history" in output, output
