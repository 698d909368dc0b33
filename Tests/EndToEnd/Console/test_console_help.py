"""The guides in the console and in the CLI, and the support contact that clients discover."""

import json
import re
import subprocess
from urllib.parse import quote, unquote

import pytest

from harness.checkout import ROOT
from harness.console import CONSOLE, ConsoleCluster
from harness.eventually import eventually
from harness.node import binary
from harness.wire import Connection

GUIDES = ROOT / "Specs"


@pytest.fixture(scope="module")
def console(module_context):
    return ConsoleCluster(module_context, settings={"alerts": {"room_members": ["owner"]}})


def _guide(*arguments):
    return subprocess.run([binary("warbler"), "guide", *arguments], capture_output=True, text=True, cwd="/")


@pytest.mark.ci
def test_cli_prints_the_index_a_guide_and_a_section_without_a_node():
    assert _guide().stdout.strip() == (GUIDES / "README.md").read_text().strip()
    assert _guide("BackUp").stdout.strip() == (GUIDES / "HowTo/BackUp.md").read_text().strip()
    assert re.findall(r"(?m)^#.*", _guide("Runbook#warblernodedown").stdout) == ["### WarblerNodeDown"]
    refused = _guide("../Tests/Benchmarks/README")
    assert refused.returncode == 1 and "lists all guides" in refused.stderr


@pytest.mark.timeout(300)
def test_every_guide_has_complete_tables_and_working_links(console):
    session, targets, links = console.sign_in("support"), set(), set()
    for file in GUIDES.rglob("*.md"):
        path = f"help?guide={file.relative_to(GUIDES).with_suffix('')}"
        page, address = session.get(path), f"/console/{path}"
        assert page.status == 200, path
        targets |= {address, *(f"{address}#{anchor}" for anchor in re.findall(r'<h\d id="([^"]+)"', page.html))}
        links |= {unquote(address + link if link[0] == "#" else link) for link in page.links if ":" not in link}
        prose = re.sub(r"(?ms)^ *```.*?^ *```", "", file.read_text())
        tables = re.findall(r"(?s)<table (.*?)</table>", page.html)
        assert page.html.count("<tr>") + len(tables) == len(re.findall(r"(?m)^ *\|", prose)), path
        for table in tables:
            rows = [re.findall(r"<t[hd] [^>]*>(.*?)</t[hd]>", row) for row in table.split("<tr>")[1:]]
            assert all(len(row) == len(rows[0]) for row in rows), (path, rows[0])
            assert [cell for row in rows for cell in row if cell.count("<") != 2 * cell.count("</")] == [], path
    assert links - targets == {"/console/help"}


def test_help_needs_a_session_and_reads_no_other_file(console):
    session = console.sign_in("moderator")
    outside = ROOT / "Tests/Benchmarks/README.md"
    for name in ("../Tests/Benchmarks/README", outside, f"{'../' * 12}{outside}", "Images/Console.png\0", "HowTo", "x" * 999):
        assert session.get(f"help?guide={quote(str(name))}").status == 404, name
    session.cookies.clear()
    assert session.get("help").asks_for_login


@pytest.mark.timeout(180)
def test_pages_findings_and_alerts_link_to_guides_that_fit_the_screen(console):
    owner = console.sign_in("owner")
    assert "/console/help?guide=ManageUsers" in owner.get("users").links
    assert {"/console/help?guide=BackUp", "/console/help?guide=RunDoctor"} <= set(owner.get("overview").links)
    console.node.cli("alert", "test")
    runbook = "/console/help?guide=Runbook#section-index"
    eventually(lambda: runbook in owner.get("alerts", node=console.node).links, "the alert links to the runbook")
    for width in (1280, 375):
        window = console.window(owner, width=width)
        for path in ("alerts", "help", "help?guide=BackUp&lang=de", "help?guide=Runbook&lang=zh"):
            window.open(f"{CONSOLE}/{path}")
            console.look(window, re.sub(r"\W", "-", f"{path}-{width}"))


def test_support_contact_is_published_as_the_specification_requires(console):
    def support():
        with Connection(console.node.port) as connection:
            response = connection.request("GET", "/.well-known/matrix/support")
        assert response.headers["access-control-allow-origin"] == "*"
        assert response.headers["content-type"] == "application/json"
        return response.status, json.loads(response.body)

    assert support()[0] == 404
    for contact, expected in (
        ("it@example.org", {"contacts": [{"email_address": "it@example.org", "role": "m.role.admin"}]}),
        ("https://example.org/it", {"support_page": "https://example.org/it"}),
    ):
        console.node.cli("policy", "set", "branding.support_contact", contact)
        eventually(support, "the contact is published", until=(200, expected).__eq__)
