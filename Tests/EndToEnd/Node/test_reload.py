"""Reloading without a restart: the certificate, the log level and the log file, and rejection of invalid input."""

import shutil
import signal
import socket
import ssl
from contextlib import closing

import pytest

from harness.eventually import eventually
from harness.sites import Certificate


def _make_certificate(directory, name, days=30):
    """A key and a self-signed certificate for localhost, as PEM files."""
    certificate = Certificate(directory, [name, "localhost", "127.0.0.1"], days)
    return certificate.chain, certificate.key


class TLSConnection:
    """A persistent TLS connection and the certificate that the server presented."""

    def __init__(self, port):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        raw = socket.create_connection(("127.0.0.1", port), 10)
        self.socket = context.wrap_socket(raw, server_hostname="localhost")
        self.certificate = self.socket.getpeercert(binary_form=True)

    def get(self, path):
        request = f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n"
        self.socket.sendall(request.encode())
        response = b""
        while b"\r\n\r\n" not in response:
            part = self.socket.recv(65536)
            assert part, "the connection was closed"
            response += part
        head, _, body = response.partition(b"\r\n\r\n")
        length = next(
            int(line.split(b":")[1])
            for line in head.lower().split(b"\r\n")
            if line.startswith(b"content-length")
        )
        while len(body) < length:
            body += self.socket.recv(65536)
        return int(head.split(b" ")[1])

    def close(self):
        self.socket.close()


def _wait_log(node, words, since, seconds=20):
    """Waits for a log line after offset `since` that contains all `words`. Returns the log's new length."""
    return since + len(eventually(
        lambda: node.log_text()[since:], f"a log line contains {words}", seconds,
        until=lambda text: any(all(word in line for word in words) for line in text.splitlines()),
    ))  # fmt: skip


def _wait_ready(node):
    def is_ready():
        try:
            with closing(TLSConnection(node.port)) as connection:
                return connection.get("/readyz") == 200
        except OSError:
            assert node.is_running(), "the node has exited"
            return False

    eventually(is_ready, "the node is ready", 30)


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_sighup_loads_a_valid_certificate_and_keeps_open_connections(context):
    first, second = (_make_certificate(context.scratch, name) for name in ("first", "second"))
    chain, key = context.scratch / "server.pem", context.scratch / "server.key"

    def install(pair):
        for source, target in zip(pair, (chain, key)):
            shutil.copy(source, target)

    install(first)
    node = context.node()
    listener = {
        "address": "127.0.0.1",
        "port": node.port,
        "tls_certificate_file": str(chain),
        "tls_key_file": str(key),
    }
    node.listen = [listener]
    node.write_config()
    key.chmod(0o644)
    node.launch()
    assert node.process.wait(30) == 78 and "server.key is accessible to other users" in node.log_text()
    key.chmod(0o600)
    node.launch()
    _wait_ready(node)
    old = TLSConnection(node.port)
    assert old.get("/_matrix/client/versions") == 200

    def send_sighup(*words):
        length = len(node.log_text())
        node.process.send_signal(signal.SIGHUP)
        _wait_log(node, words, length)

    install(second)
    send_sighup("TLS certificate reloaded")
    new = TLSConnection(node.port)
    assert new.certificate != old.certificate, "new connections still get the old certificate"
    expected = ssl.PEM_cert_to_DER_cert(second[0].read_text())
    assert new.certificate == expected, "the server did not present the new certificate"
    assert old.get("/_matrix/client/versions") == 200, "the old connection was closed"

    # Four invalid cases: an exposed key, a mismatched key, a malformed certificate and a missing file.
    key.chmod(0o644)
    send_sighup("TLS certificate reload failed", "accessible to other users")
    shutil.copy(first[1], key)
    send_sighup("TLS certificate reload failed", "E-TLS")
    shutil.copy(second[1], key)
    chain.write_text("this is no certificate\n")
    send_sighup("TLS certificate reload failed", "E-TLS")
    chain.unlink()
    send_sighup("TLS certificate reload failed", "E-TLS")
    last = TLSConnection(node.port)
    assert last.certificate == expected, "a rejected certificate replaced the valid one"
    assert last.get("/readyz") == 200 and old.get("/readyz") == 200
    install(first)
    send_sighup("TLS certificate reloaded")
    assert TLSConnection(node.port).certificate == old.certificate
    for connection in (old, new, last):
        connection.close()
    node.stop()


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_sighup_changes_the_log_level_and_rejects_an_invalid_configuration(context):
    node = context.node(settings={"logging": {"level": "info"}}).start()

    def send_sighup(*words):
        length = len(node.log_text())
        node.process.send_signal(signal.SIGHUP)
        return length, _wait_log(node, words, length)

    good = node.config.read_text()
    node.config.write_text(good.replace('"level": "info"', '"level": "loud"'))
    before, after = send_sighup("configuration reload failed", "E-CONFIG")
    assert "loud" in node.log_text()[before:after], "the log does not name the invalid value"
    node.config.write_text(good.replace('"level": "info"', '"level": "notice"'))
    send_sighup("logging settings reloaded", "level=notice")
    length = len(node.log_text())
    node.stop()
    assert "stopping" not in node.log_text()[length:], "lines below the new level are written"
    assert node.log_text()[:length].count("stopping") == 0


@pytest.mark.timeout(90)
def test_changed_certificate_files_are_loaded_without_a_signal(context):
    pairs = {}
    for name in ("first", "second", "third"):
        (context.scratch / name).mkdir()
        pairs[name] = _make_certificate(context.scratch / name, "server")
    expected = {name: ssl.PEM_cert_to_DER_cert(chain.read_text()) for name, (chain, _) in pairs.items()}
    current = context.scratch / "current"
    current.symlink_to("first")
    chain, key = current / "server.pem", current / "server.key"
    node = context.node()
    node.listen[0].update(tls_certificate_file=str(chain), tls_key_file=str(key))
    node.write_config()
    node.launch()
    _wait_ready(node)

    def presented():
        with closing(TLSConnection(node.port)) as connection:
            return connection.certificate

    # Kubernetes and certbot replace a symbolic link.
    (context.scratch / "next").symlink_to("second")
    (context.scratch / "next").rename(current)
    length = _wait_log(node, ["TLS certificate reloaded"], 0)
    assert presented() == expected["second"]

    # Other programs overwrite the files one after the other.
    shutil.copy(pairs["third"][0], chain)
    length = _wait_log(node, ["TLS certificate reload failed", "E-TLS"], length)
    assert presented() == expected["second"], "a certificate without its key replaced the valid one"
    shutil.copy(pairs["third"][1], key)
    _wait_log(node, ["TLS certificate reloaded"], length)
    assert presented() == expected["third"]
    node.stop()
    assert node.log_text().count("TLS certificate reloaded") == 2, "unchanged files were loaded again"


@pytest.mark.ci
@pytest.mark.timeout(60)
@pytest.mark.parametrize("destination", ["standard error", "logging.file"])
def test_sighup_reopens_a_rotated_log_even_if_the_configuration_is_invalid(context, destination):
    node = context.node()
    if destination == "logging.file":
        node.settings["logging"] = {"file": str(node.log)}
        node.write_config()
    node.start()
    rotated = node.log.rename(node.log.with_suffix(".log.1"))
    node.config.write_text("unknown: true\n")
    node.process.send_signal(signal.SIGHUP)
    _wait_log(node, ["configuration reload failed"], 0)
    node.stop()
    assert "stopped" in node.log_text() and "stopping" not in rotated.read_text()
    assert node.log.stat().st_mode & 0o777 == 0o600
