"""Debian's coturn, configured as the guide to calls describes, relays packets with credentials from the server."""

import re
import secrets
import socket
import subprocess
from pathlib import Path

from harness.clock import ahead
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import free_port
from harness.prerequisites import unpacked_command

PAGE = Path(__file__).resolve().parents[3] / "Specs" / "Install" / "Clients.md"
LIFETIME_SECONDS = 600
PACKETS = 10
#: The address of the echo server, which stands for the other party of a call.
PEER = "127.0.0.2"


def _coturn(program):
    return unpacked_command(f"usr/bin/{program}", "coturn")


def _start(context, command):
    with (context.scratch / "coturn.log").open("ab") as log:
        process = context.cleanup.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
    context.cleanup.callback(process.kill)


def _await_response(host, port):
    """Waits until a UDP server responds to a STUN binding request. The echo server returns the request."""

    def responds():
        with socket.socket(type=socket.SOCK_DGRAM) as probe:
            probe.settimeout(0.2)
            probe.sendto(bytes.fromhex("000100002112a442") + secrets.token_bytes(12), (host, port))
            try:
                return probe.recv(1_500)
            except TimeoutError:
                return None

    eventually(responds, f"a response from port {port}")


def _start_turn_server(context, secret):
    """Starts coturn with the documented configuration, on loopback and with an exception for `PEER`."""
    documented = re.search(r"^ *```ini\n(.*?)^ *```", PAGE.read_text(), re.MULTILINE | re.DOTALL)[1]
    # Element Web makes about 80 allocations for each side of a call, whereas coturn's client needs only a few.
    quotas = dict(re.findall(r"(user|total)-quota=(\d+)", documented))
    assert int(quotas["user"]) >= 100 and int(quotas["total"]) >= 10_000, quotas
    lines = [line.strip() for line in documented.replace("=SECRET", f"={secret}").splitlines()]
    port = free_port(2)
    lines += [
        "listening-ip=127.0.0.1", "relay-ip=127.0.0.1", f"listening-port={port}", "relay-threads=1", "log-file=stdout",
        "allow-loopback-peers", f"allowed-peer-ip={PEER}",
        f"pidfile={context.scratch}/coturn.pid", f"userdb={context.scratch}/coturn.db",
    ]  # fmt: skip
    config = context.scratch / "turnserver.conf"
    config.write_text("\n".join(lines) + "\n")
    _start(context, [*_coturn("turnserver"), "-c", config])
    _await_response("127.0.0.1", port)
    return port


def _relay(credentials, peer_port, peer=PEER, transport="udp"):
    """Sends packets to the peer through the advertised TURN server, and returns the output of coturn's client."""
    (uri,) = [uri for uri in credentials["uris"] if uri.endswith(f"?transport={transport}")]
    host, port = re.fullmatch(r"turn:(.+):(\d+)\?.+", uri).groups()
    command = [
        *_coturn("turnutils_uclient"), "-v", "-c", "-n", PACKETS, *(["-t"] if transport == "tcp" else []),
        "-u", credentials["username"], "-w", credentials["password"], "-e", peer, "-r", peer_port, "-p", port, host,
    ]  # fmt: skip
    return subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60).stdout


def test_coturn_relays_only_with_valid_credentials_from_the_server(context):
    secret = secrets.token_hex(32)
    port, peer_port = _start_turn_server(context, secret), free_port(2)
    _start(context, [*_coturn("turnutils_peer"), "-L", PEER, "-p", str(peer_port)])
    _await_response(PEER, peer_port)

    def issue(name, secret, age_seconds=0):
        """Returns the credentials that a server with this secret issued `age_seconds` ago."""
        uris = [f"turn:127.0.0.1:{port}?transport={transport}" for transport in ("udp", "tcp")]
        calls = {"turn_uris": uris, "turn_shared_secret_file": "turn.secret", "turn_user_lifetime_seconds": LIFETIME_SECONDS}
        node = context.node(name, settings={**FEW, "calls": calls})
        file = node.config_folder / "turn.secret"
        file.touch(0o600)
        file.write_text(secret + "\n")
        if age_seconds:
            node.wrapper = ahead(context, -age_seconds)
        with Client.register(node.start().port, "anna") as client:
            return client.get("/_matrix/client/v3/voip/turnServer")

    valid, old = issue("valid", secret), issue("old", secret, LIFETIME_SECONDS // 2)
    for credentials, transport in ((valid, "udp"), (valid, "tcp"), (old, "udp")):
        output = _relay(credentials, peer_port, transport=transport)
        assert f"tot_send_msgs={PACKETS}, tot_recv_msgs={PACKETS}" in output, output

    invalid = {
        "wrong password": {**valid, "password": old["password"]},
        "other user": {**valid, "username": valid["username"].replace("anna", "ben")},
        "wrong secret": issue("unrelated", secrets.token_hex(32)),
        "expired": issue("expired", secret, LIFETIME_SECONDS + 60),
    }
    for name, credentials in invalid.items():
        output = _relay(credentials, peer_port)
        assert "Cannot complete Allocation" in output and "tot_recv_msgs" not in output, f"{name}: {output}"

    output = _relay(valid, peer_port, peer="127.0.0.3")
    assert "403" in output and "Forbidden IP" in output, output
