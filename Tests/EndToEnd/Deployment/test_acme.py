"""`warbler setup --acme-email` with Debian's certbot, against the test certificate authority pebble."""

import json

import pytest

from harness import web_client
from harness.checkout import UNPROTECTED, printed_link
from harness.eventually import eventually
from harness.prerequisites import unpacked_file

HOST = "chat.example.org"
APP = f"app.{HOST}"
DIRECTORY = "https://localhost:14000/dir"
CURL = "curl -fsS --cacert /srv/issuer.pem --resolve '*:443:127.0.0.1' --resolve '*:80:127.0.0.1'"


def _start_pebble(machine):
    """Starts a certificate authority that the machine trusts, and a DNS server that maps all names to loopback."""
    machine.shell(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost "
        "-addext subjectAltName=DNS:localhost -out /srv/pebble.pem -keyout /srv/pebble.key; "
        "cat /srv/pebble.pem >>/etc/ssl/certs/ca-certificates.crt"
    )
    settings = {
        "listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000", "httpPort": 80,
        "tlsPort": 443, "certificate": "/srv/pebble.pem", "privateKey": "/srv/pebble.key",
    }  # fmt: skip
    machine.path("/srv/pebble.json").write_text(json.dumps({"pebble": settings}))
    # By default, pebble delays validations and rejects some requests at random.
    machine.shell(
        "systemd-run /pebble/pebble-challtestsrv -dns01 127.0.0.1:8053 -http01 '' -https01 '' -tlsalpn01 '' "
        "-defaultIPv6 ''; "
        "systemd-run -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 -E PEBBLE_AUTHZREUSE=0 "
        "/pebble/pebble -config /srv/pebble.json -dnsserver 127.0.0.1:8053"
    )
    fetch = f"curl -fsS {DIRECTORY} https://localhost:15000/roots/0 && curl -sS 127.0.0.1:8055"
    eventually(lambda: machine.run("sh", "-c", fetch, check=False).returncode == 0, "pebble has started")


def _serial(machine):
    """Returns the serial number of the certificate that the server presents."""
    return machine.shell("openssl s_client -connect 127.0.0.1:443 | openssl x509 -noout -serial")


def _renew(machine):
    """Makes the certificate due, and runs the service that certbot's timer starts."""
    before, file = _serial(machine), "/etc/letsencrypt/renewal/warbler.conf"
    machine.shell(
        f"sed -i '1i renew_before_expiry = 10 years' {file}; systemctl start certbot.service; "
        f"sed -i '/^renew_before_expiry/d' {file}"
    )
    eventually(lambda: _serial(machine) != before, "the server presents the new certificate", interval=1)


@pytest.mark.timeout(600)
def test_certificate_is_obtained_and_renewed_without_a_restart(boot, packages):
    machine = boot(binds={packages: "/packages", unpacked_file("usr/bin/pebble", "pebble").parent: "/pebble"})
    machine.shell("dpkg -i /packages/*.deb")
    setup = (
        "warbler", "setup", "--server-name", "example.org", "--public-url", f"https://{HOST}",
        "--acme-email", "admin@example.org", "--acme-server", DIRECTORY, *UNPROTECTED,
    )  # fmt: skip
    failed = machine.run(*setup, check=False)
    assert failed.returncode == 1 and "Cannot obtain a certificate" in failed.stderr, failed.stderr
    assert not machine.path("/etc/warbler/warbler.yaml").exists()

    _start_pebble(machine)
    link = printed_link(machine.run(*setup).stdout)
    machine.shell(f"curl -fsS https://localhost:15000/roots/0 -o /srv/issuer.pem; {CURL} '{link}'")
    assert machine.shell("stat -c '%U:%G %a' /etc/warbler/tls/server.pem") == "root:warbler 640"
    assert machine.shell("systemctl is-active certbot.timer") == "active"
    process, first = machine.shell("pgrep warblerd"), _serial(machine)
    assert "no restart is needed" in machine.run(*setup).stdout
    assert _serial(machine) == first

    _renew(machine)
    machine.shell(f"{CURL} https://{HOST}/_matrix/client/versions")
    assert machine.shell("pgrep warblerd") == process

    # Without the two settings, the installation equals one of release 0.9.0.
    machine.shell("sed -i '/^  http_redirect_port:/d; /^  acme_webroot:/d' /etc/warbler/warbler.yaml; warbler setup")
    assert machine.run("curl", "127.0.0.1:80", check=False).returncode == 7, "port 80 is open"
    _renew(machine)
    machine.run(*setup)
    machine.shell(f"{CURL} --location http://{HOST}/_matrix/client/versions | grep versions")
    _renew(machine)

    # The service cannot see /root, so the client must be copied.
    machine.copy(web_client.DIRECTORY, "/root/element")
    machine.run("warbler", "setup", "--web-client", "/root/element")
    _renew(machine)
    assert "Test client" in machine.shell(f"{CURL} --location http://{APP}/")
    machine.shell("mkdir -m 755 /usr/share/element-web; echo packaged | install /dev/stdin /usr/share/element-web/index.html")
    offer = "warbler setup --web-client /usr/share/element-web"
    assert offer in machine.shell("warbler setup --web-client none")
    assert APP not in machine.shell("openssl x509 -in /etc/warbler/tls/server.pem -noout -text")
    machine.shell(offer)
    assert machine.shell(f"{CURL} https://{APP}/") == "packaged"

    machine.run("warbler", "setup", "--uninstall", "--purge")
    assert machine.shell("find /etc/letsencrypt/renewal /etc/warbler -type f 2>/dev/null || true") == ""
