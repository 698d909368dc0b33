"""A server on the web: under a name, over TLS, with sites of others around it and a real browser before it."""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

from .chromium import Chromium
from .node import free_port
from .prerequisites import needs_root, program
from .sites import Certificate, Sites
from .window import Window

#: On loopback every port is the same site, and attacks across sites fail by themselves.
SERVER = "https://chat.example.org"
#: Of the same site as the server, and belongs to somebody else.
NEIGHBOUR = "https://blog.example.org"
#: Another site.
STRANGER = "https://evil.example"


class Web:
    """`settings` are the node's. Pictures of all pages lie in the test's folder, or where WARBLER_PICTURES says.
    `places` are the ports of more sites, by their names."""

    def __init__(self, context, settings=None, places=None):
        program("openssl")
        pictures = os.environ.get("WARBLER_PICTURES")
        self.pictures = Path(pictures) if pictures else context.scratch / "pictures"
        self.pictures.mkdir(parents=True, exist_ok=True)
        self.folder = context.scratch
        names = ["chat.example.org", "blog.example.org", "*.example", "*.pigeon.example", "localhost", "127.0.0.1"]
        self.places = places or {}
        self.certificate = Certificate(context.scratch, [*names, *self.places])
        settings = {"partitions": {"count": 8}, **(settings or {})}
        settings["server"] = {"public_base_url": SERVER, **settings.get("server", {})}
        self.node = context.node(settings=settings)
        self.port = free_port()
        self.node.listen.append(
            {
                "address": "127.0.0.1", "port": self.port,
                "tls_certificate_file": str(self.certificate.chain), "tls_key_file": str(self.certificate.key),
            }
        )  # fmt: skip
        self.node.write_config()

    def show_places_to_node(self):
        """It finds them by their names and trusts their certificate, by files of the system that it alone sees."""
        hosts = self.folder / "hosts"
        hosts.write_text(f"127.0.0.1 localhost {' '.join(self.places)}\n")
        script = 'mount --bind "$0" /etc/hosts && mount --bind "$1" /etc/ssl/certs/ca-certificates.crt && shift && exec "$@"'
        self.node.wrapper = ["unshare", "--mount", "sh", "-c", script, str(hosts), str(self.certificate.chain)]
        tried = subprocess.run([*self.node.wrapper, "true"], capture_output=True, text=True)
        if tried.returncode != 0:
            raise needs_root("create a mount namespace", tried.stderr)

    def __enter__(self):
        with ExitStack() as stack:
            self.sites = stack.enter_context(Sites(self.certificate))
            places = {"chat.example.org": self.port, "*.example.org": self.sites.port, "*.example": self.sites.port}
            browser = Chromium(self.folder / "chromium", self.places | places, self.certificate.digest)
            self.chromium = stack.enter_context(browser)
            self.node.start()
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *problem):
        self.stack.__exit__(*problem)

    def window(self, beside=None, **look):
        return Window(self.chromium, beside, **look)

    def look(self, window, name):
        """Has a picture taken of a page, and axe find nothing on it."""
        window.picture(self.pictures / f"{name}.png")
        found = window.hindrances()
        assert not found, "\n".join([f"{name}:", *found])
        assert not window.complaints, f"{name}: {window.complaints}"
        # What was meant as part of a tag, and became text in it.
        spoilt = "[...document.querySelectorAll('*')].filter(each => [...each.attributes].some(one => /^\"/.test(one.value)))"
        assert not window.run(f"{spoilt}.length"), f"{name}: {window.run(f'{spoilt}[0].outerHTML')}"
