"""The landing page at `/`: its QR code, its accessibility in three languages, and what it must not reveal."""

import re
import subprocess
import urllib.request

import pytest

from harness.prerequisites import program
from harness.web import SERVER, Web

#: For each visitor: the browser language, the window options and the heading above the address.
VISITORS = (
    ("en", {"width": 1000}, "Server address"),
    ("de", {"width": 340, "dark": True}, "Serveradresse"),
    ("zh", {"width": 340}, "服务器地址"),
)


@pytest.mark.timeout(120)
def test_landing_page_shows_a_scannable_address_in_three_languages(context):
    scanner = program("zbarimg", "zbar-tools")
    with Web(context) as web:
        for language, window_options, heading in VISITORS:
            window = web.window(language=language, **window_options)
            window.run_scripts(False)
            window.open(f"{SERVER}/")
            web.look(window, f"landing-{language}")
            assert f"heading {heading}" in window.accessibility_tree()
            assert SERVER in window.text.splitlines()
            assert window.run("document.documentElement.scrollWidth") <= window_options["width"]
            screenshot = web.pictures / f"landing-{language}.png"
            scan = subprocess.run([scanner, "--quiet", "--raw", "--nodbus", screenshot], capture_output=True, text=True)
            assert scan.stdout == f"{SERVER}\n", scan.stderr
        with window.arriving():
            window.click("footer a")
        assert window.run("document.querySelectorAll('input[type=password]').length") == 1, window.text


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_landing_page_without_a_public_url_shows_no_host_header_or_version(context):
    with context.node(settings={"partitions": {"count": 8}}) as node:
        node.start()
        headers = {"Host": "evil.example", "X-Forwarded-Host": "evil.example"}
        with urllib.request.urlopen(urllib.request.Request(f"{node.url}/", headers=headers)) as response:
            page = f"{response.headers}{response.read().decode()}"
        assert "This Matrix server is running" in page and "server.public_base_url" in page
        assert "evil.example" not in page and "<svg" not in page
        assert re.search(r"\d+\.\d+\.\d+", node.status()["version"])[0] not in page
