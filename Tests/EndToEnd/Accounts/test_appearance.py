"""The organisation's name and logo, and the layout of the landing, login, registration and account pages."""

import re
import struct
import subprocess
import urllib.request
import zlib

import pytest

from harness.defaults import PASSWORD
from harness.login_pages import ACCOUNT_PAGE, log_in, press
from harness.node import binary
from harness.web import SERVER, Web

NAME = 'Northwind <b>"Clinic"</b> & Co'
#: A logo whose script would leave a trace if the browser ran it.
SVG = (
    '<svg xmlns="http://www.w3.org/2000/svg" width="48" height="48"><rect width="48" height="48" fill="#0a7d6b"/>'
    '<path d="M20 10h8v10h10v8H28v10h-8V28H10v-8h10z" fill="#fff"/>'
    "<script>document.documentElement.setAttribute('data-ran', 'yes')</script></svg>"
)


def png(width, height):
    def chunk(kind, data):
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    header = chunk(b"IHDR", struct.pack(">IIBBBBB", width, height, 8, 0, 0, 0, 0))
    pixels = chunk(b"IDAT", zlib.compress(bytes((width + 1) * height)))
    return b"\x89PNG\r\n\x1a\n" + header + pixels + chunk(b"IEND", b"")


def brand(window):
    """Returns the name in the page's header and the width of the logo that the browser decoded."""
    return window.run("[document.querySelector('.brand').innerText, document.querySelector('.brand img').naturalWidth]")


def look_everywhere(web, window, name):
    """Checks a page on a phone and on a desktop, in both themes."""
    for width, dark in ((390, False), (390, True), (1280, True), (1280, False)):
        window.look(width, dark=dark)
        web.look(window, f"{name}-{width}-{'dark' if dark else 'light'}")
        assert window.run("document.documentElement.scrollWidth") <= width, name


@pytest.mark.timeout(300)
def test_public_pages_show_the_name_and_logo_and_the_logo_cannot_run_scripts(context):
    logo = context.scratch / "logo.svg"
    logo.write_text(SVG)
    with Web(context, {"branding": {"name": NAME, "logo_file": str(logo)}}) as web:
        web.node.create_account("anna", PASSWORD)
        window = web.window()
        invitation = re.search(r"https://\S+", web.node.cli("user", "invite", "ben").stdout)[0]
        single_sign_on = f"{SERVER}/_matrix/client/v3/login/sso/redirect?redirectUrl=https://app.example/"
        window.open(single_sign_on)
        with window.arriving():
            window.click("button[value=register]")
        assert brand(window) == [NAME, 48]
        look_everywhere(web, window, "registration")
        for name, address in (
            ("landing", SERVER),
            ("invitation", invitation),
            ("error", f"{invitation}x"),
            ("login", ACCOUNT_PAGE),
        ):
            window.open(address)
            assert brand(window) == [NAME, 48], name
            look_everywhere(web, window, name)

        log_in(window, "anna", PASSWORD)
        assert brand(window) == [NAME, 48]
        look_everywhere(web, window, "account")
        assert "No devices yet" in window.text and "You have no app passwords" in window.text
        headings = window.run(
            "[...document.querySelectorAll('nav a')].map(link =>"
            " [link.innerText, document.querySelector(link.hash + ' h2').firstChild.data.trim()])"
        )
        assert len(headings) == 7 and all(link == heading for link, heading in headings), headings
        assert window.run("document.querySelector('header button').innerText") == "Sign out of this page"
        press(window, "Sign out of this page")
        assert "You have signed out" in window.text

        window.open(window.run("document.querySelector('.brand img').src"))
        assert window.run("[document.documentElement.tagName, document.documentElement.dataset.ran]") == ["svg", None]


@pytest.mark.ci
def test_logo_is_served_from_a_cacheable_address_that_changes_with_the_image(context):
    def served(node):
        with urllib.request.urlopen(f"{node.url}/") as page:
            name, path = re.search(r'(?s)(?=.*<span>(.*?)</span>).*?<img src="(.*?)"', page.read().decode()).groups()
        with urllib.request.urlopen(node.url + path) as image:
            return name, path, image.headers, image.read()

    with context.node(settings={"partitions": {"count": 8}, "server": {"name": "example.org"}}) as node:
        node.start()
        name, default_path, headers, _ = served(node)
        assert (name, headers["Content-Type"]) == ("example.org", "image/svg+xml")
        node.stop()

        # The content determines the format, and the path is relative to the configuration file.
        (node.config_folder / "logo.svg").write_bytes(png(30, 20))
        node.settings["branding"] = {"name": "Northwind", "logo_file": "logo.svg"}
        node.write_config()
        node.start()
        name, path, headers, image = served(node)
        assert (name, headers["Content-Type"], image) == ("Northwind", "image/png", png(30, 20))
        assert path != default_path and "immutable" in headers["Cache-Control"]
        assert headers["Content-Security-Policy"].startswith("sandbox; default-src 'none'")
        assert headers["X-Content-Type-Options"] == "nosniff"
        with urllib.request.urlopen(node.url + default_path) as outdated:
            assert outdated.headers["Cache-Control"] == "no-store"


@pytest.mark.parametrize(
    ("content", "name", "message"),
    [
        (None, "Northwind", "No such file"),
        (b"<html><script></script></html>", "Northwind", "is not a PNG, JPEG or SVG image"),
        (png(1, 1) + bytes(256 << 10), "Northwind", "is larger than 256 KiB"),
        (png(1, 1), "N" * 65, "1 to 64 characters"),
    ],
    ids=["missing", "html", "large", "long-name"],
)
def test_invalid_branding_stops_the_server(context, content, name, message):
    logo = context.scratch / "logo.png"
    if content:
        logo.write_bytes(content)
    node = context.node(settings={"branding": {"name": name, "logo_file": str(logo)}})
    done = subprocess.run([binary("warblerd"), "--config", node.config], capture_output=True, text=True, timeout=60)
    assert done.returncode != 0 and message in done.stderr, done.stderr
