"""Deploy/build-site builds a site that works without other hosts, and refuses broken links and unlisted pages."""

import functools
import shutil
import subprocess
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from harness.chromium import Chromium
from harness.eventually import eventually
from harness.window import Window

from reference import ROOT

# The first build installs MkDocs.
pytestmark = pytest.mark.timeout(600)


def _build(root, output):
    return subprocess.run([root / "Deploy/build-site", output], capture_output=True, text=True)


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    """The directory that contains `site`, and the result of the build."""
    directory = tmp_path_factory.mktemp("pages")
    return directory, _build(ROOT, directory / "site")


def test_site_has_no_broken_link_and_no_unlisted_page(built):
    directory, done = built
    assert done.returncode == 0, done.stderr
    assert "Formats/index.html" in (directory / "site/index.html").read_text()


def test_build_reports_broken_links_and_unlisted_pages(tmp_path):
    shutil.copytree(ROOT / "Deploy", tmp_path / "Deploy")
    (ROOT / ".build-cache").mkdir(exist_ok=True)
    (tmp_path / ".build-cache").symlink_to(ROOT / ".build-cache")
    guides = tmp_path / "Specs"
    guides.mkdir()
    (guides / "README.md").write_text("# Index\n\n## Guides\n\n[Listed](Listed.md)\n")
    (guides / "Listed.md").write_text("# Listed\n\n[a](#listed) [b](Absent.md) [c](README.md#absent) [d](../Deploy/run)\n")
    (guides / "Unlisted.md").write_text("# Unlisted\n")

    done = _build(tmp_path, tmp_path / "site")

    assert done.returncode != 0
    assert "Aborted with 4 warnings" in done.stdout + done.stderr, done.stderr
    for name in ("Absent.md", "README.md#absent", "../Deploy/run", "Unlisted.md"):
        assert name in done.stderr


def test_site_shows_diagrams_and_finds_pages_without_other_hosts(built, tmp_path):
    # The site is served under a path, as on the pages of a forge.
    handler = functools.partial(SimpleHTTPRequestHandler, directory=built[0])
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server, Chromium(tmp_path / "chromium", {}, "") as chromium:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        site = f"http://127.0.0.1:{server.server_port}/site/"
        window = Window(chromium, width=1400)
        window.open(site + "Design/Architecture.html")
        eventually(lambda: window.run("document.querySelector('div.mermaid')?.offsetHeight"), "the diagram is drawn")

        window.click("input[name=query]")
        for query, page in (("ransomware", "Recover/BackUp.html"), ("根密钥", "zh-CN/QuickStart.html")):
            window.run("document.querySelector('input[name=query]').select()")
            window.type(query)
            window.press(" ")
            eventually(
                lambda: window.run("[...document.querySelectorAll('.md-search-result__link')].map(a => a.href)"),
                f"a search for {query} finds {page}",
                seconds=180,
                until=lambda links: any(link.startswith(site + page) for link in links),
            )

        requests = [event["request"]["url"] for name, event in window.events if name == "Network.requestWillBeSent"]
        assert site + "assets/mermaid.js" in requests
        assert [url for url in requests if not url.startswith((site, "data:"))] == []
        server.shutdown()
