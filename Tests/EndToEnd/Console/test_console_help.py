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
#: A page outside the manual, and a page that is not installed.
HIDDEN = (ROOT / "Tests/Benchmarks/README.md", GUIDES / "Formats/Keyspace.md")


@pytest.fixture(scope="module")
def console(module_context):
    return ConsoleCluster(module_context, settings={"alerts": {"room_members": ["owner"]}})


def _guide(*arguments):
    return subprocess.run([binary("warbler"), "guide", *arguments], capture_output=True, text=True, cwd="/")


def _title(page):
    return page.read_text().partition("\n")[0].removeprefix("# ")


@pytest.mark.ci
def test_cli_prints_the_index_a_guide_and_a_section_without_a_node():
    assert _guide().stdout.strip() == (GUIDES / "README.md").read_text().strip()
    assert _guide("BackUp").stdout.strip() == (GUIDES / "Recover/BackUp.md").read_text().strip()
    assert re.findall(r"(?m)^#.*", _guide("Runbook#warblernodedown").stdout) == ["### WarblerNodeDown"]
    for name in ("../Tests/Benchmarks/README", "Formats/Keyspace"):
        assert not _guide(name).stdout.startswith(tuple(f"# {_title(page)}\n" for page in HIDDEN))
    refused = _guide("xylophone")
    assert refused.returncode == 1 and "lists all guides" in refused.stderr


@pytest.mark.ci
def test_cli_searches_for_words_and_for_the_name_of_a_page_that_no_longer_exists():
    found = _guide("replace", "failed", "node").stdout
    assert found.startswith("## Replace a failed node\n")
    assert _guide("ReplaceFailedNode").stdout == found
    assert "This text is from `warbler guide Operate/Nodes#replace-a-failed-node`." in found
    others = re.findall(r"(?m)^  warbler guide (\S+)$", found.partition("Other matches:")[2])
    assert len(others) == 4
    for reference in others:
        exact = _guide(reference)
        assert exact.stdout.startswith("#") and "This text is from" not in exact.stdout, reference


@pytest.mark.timeout(300)
def test_every_guide_has_complete_tables_and_working_links(console):
    session, targets, links = console.sign_in("support"), set(), set()
    for file in set(GUIDES.rglob("*.md")) - set(GUIDES.glob("Formats/*")):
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
    relative = ("../Tests/Benchmarks/README", f"{'../' * 12}{HIDDEN[0]}", "Formats/Keyspace", "Images/Console.png\0")
    for name in (*relative, *HIDDEN):
        page = session.get(f"help?guide={quote(str(name))}")
        assert page.status in (200, 404) and "IHDR" not in page.html, name
        assert not any(f">{_title(file)}</h1>" in page.html for file in HIDDEN), name
    for name in ("xylophone", "backup " * 30):
        assert session.get(f"help?guide={quote(name)}").status == 404, name
    session.cookies.clear()
    assert session.get("help").asks_for_login


def test_help_searches_like_the_cli_and_escapes_the_words(console):
    session = console.sign_in("support", "searcher")
    assert 'name="guide"' in session.get("help").html
    for words in ("ReplaceFailedNode", 'replace failed node "><b>'):
        page = session.get(f"help?guide={quote(words)}")
        assert '<h2 id="section-replace-a-failed-node">' in page.html and '"><b>' not in page.html
        assert "/console/help?guide=Operate/Nodes#section-replace-a-failed-node" in map(unquote, page.links)


@pytest.mark.timeout(180)
def test_pages_findings_and_alerts_link_to_guides_that_fit_the_screen(console):
    owner = console.sign_in("owner")
    assert "/console/help?guide=Users" in {link.partition("#")[0] for link in owner.get("users").links}
    overview = {link.partition("#")[0] for link in owner.get("overview").links}
    assert {"/console/help?guide=BackUp", "/console/help?guide=Checks"} <= overview
    console.node.cli("alert", "test")
    runbook = "/console/help?guide=Runbook#section-index"
    eventually(lambda: runbook in owner.get("alerts", node=console.node).links, "the alert links to the runbook")
    for width in (1280, 375):
        window = console.window(owner, width=width)
        for path in ("alerts", "help", "help?guide=BackUp&lang=de", "help?guide=quorum", "help?guide=Runbook&lang=zh"):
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
