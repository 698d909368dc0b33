"""Outbound requests through a proxy, the allowlist of hosts, and the fairness of push delivery."""

import base64
import ssl
import subprocess

import pytest

from harness.eventually import eventually
from harness.http_proxy import HTTPProxy
from harness.matrix import Client, Refused
from harness.push_gateway import PushGateway

API = "/_matrix/client/v3"
FEW = {"partitions": {"count": 8}}
LOOPBACK = {"push": {"allowed_private_networks": ["127.0.0.1"]}}


def pusher(gateway, key, host=None):
    body = gateway.pusher(key)
    if host:
        body["data"]["url"] = gateway.url.replace("127.0.0.1", host)
    return body


def notify(node, *pushers):
    """Registers the pushers for one user, and sends that user an invitation."""
    anna, bert = Client.register(node.port, "anna"), Client.register(node.port, "bert")
    for body in pushers:
        anna.post(API + "/pushers/set", body)
    bert.create_room(invite=[anna.user])
    return anna


def keys(notifications):
    return {item["devices"][0]["pushkey"] for item in notifications}


def start_with_tls(context, folder, settings, names):
    """Returns a node, and a TLS context with a certificate for `names` that the node trusts."""
    certificate, key = folder / "gateway.pem", folder / "gateway.key"
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=gateway", "-days", "2",
         "-addext", f"subjectAltName={names}", "-keyout", key, "-out", certificate],
        check=True, capture_output=True,
    )  # fmt: skip
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    node = context.node(settings=FEW | settings)
    # The certificate replaces the system's trust store, in a mount namespace of the node.
    script = f'mount --bind {certificate} /etc/ssl/certs/ca-certificates.crt && exec "$@"'
    node.wrapper = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, "sh"]
    return node.start(), tls


@pytest.mark.ci
def test_push_uses_the_proxy_with_credentials(context, tmp_path):
    credentials = tmp_path / "credentials"
    credentials.touch(mode=0o600)
    credentials.write_text("warbler:se:cret\n")
    with HTTPProxy() as proxy, PushGateway() as gateway:
        outbound = {"proxy": proxy.url, "proxy_credentials_file": str(credentials)}
        node = context.node(settings=FEW | LOOPBACK | {"outbound": outbound}).start()
        notify(node, pusher(gateway, "phone", "localhost"))
        gateway.wait_until(keys)
        # The proxy receives the address that the node has checked, and not the name.
        assert proxy.requests[0] == ("POST", gateway.url, "Basic " + base64.b64encode(b"warbler:se:cret").decode())


def test_proxy_receives_no_request_for_a_private_or_unknown_host(context):
    with HTTPProxy() as proxy, PushGateway() as gateway:
        node = context.node(settings=FEW | {"outbound": {"proxy": proxy.url}}).start()
        # EgressTests classifies the other private addresses.
        hosts = ["localhost", "127.0.0.1", "0x7f000001", "[::ffff:127.0.0.1]", "internal.invalid"]
        url = gateway.url.replace("http:", "https:")
        bodies = [gateway.pusher(host) | {"data": {"url": url.replace("127.0.0.1", host)}} for host in hosts]
        notify(node, *bodies)
        eventually(
            lambda: node.metric("warbler_push_failures_total"),
            "every push has failed twice",
            until=lambda failures: failures >= 2 * len(hosts),
        )
        assert proxy.requests == []


def test_proxy_resolves_only_allowlisted_names_and_tls_verifies_the_gateway(context, tmp_path):
    with HTTPProxy() as proxy:
        allowed = ["push.invalid", "wrong.invalid", "*.wild.invalid", "127.0.0.2", "127.0.0.3"]
        settings = {
            "outbound": {"proxy": proxy.url, "allowed_hosts": allowed},
            "push": {"allowed_private_networks": ["127.0.0.0/8"]},
        }
        node, tls = start_with_tls(context, tmp_path, settings, "DNS:push.invalid,IP:127.0.0.1,IP:127.0.0.2")
        with PushGateway(tls=tls) as gateway:
            hosts = ["push.invalid", "wrong.invalid", "a.wild.invalid", "127.0.0.2", "127.0.0.3"]
            anna = notify(node, *(pusher(gateway, host, host) for host in hosts))
            with pytest.raises(Refused) as refusal:
                anna.post(API + "/pushers/set", pusher(gateway, "other", "other.invalid"))
            assert refusal.value.status == 403
            gateway.wait_until(lambda notifications: len(keys(notifications)) >= 2)
            eventually(
                lambda: node.metric("warbler_push_failures_total"),
                "the other pushes have failed twice",
                until=lambda failures: failures >= 6,
            )
            assert keys(gateway.notifications) == {"push.invalid", "127.0.0.2"}
            targets = {target.rpartition(":")[0] for _, target, _ in proxy.requests}
            assert targets == set(hosts) - {"a.wild.invalid"}


def test_no_proxy_hosts_are_contacted_directly(context):
    with HTTPProxy() as proxy, PushGateway() as gateway:
        outbound = {"proxy": proxy.url, "no_proxy": ["127.0.0.1"]}
        notify(context.node(settings=FEW | LOOPBACK | {"outbound": outbound}).start(), gateway.pusher("phone"))
        gateway.wait_until(keys)
        assert proxy.requests == []


def test_refused_push_delays_no_other_and_the_connection_is_reused(context):
    statuses = iter([413])
    with PushGateway(lambda _: next(statuses, 200)) as gateway:
        node = context.node(settings=FEW | LOOPBACK).start()
        anna, bert = Client.register(node.port, "anna"), Client.register(node.port, "bert")
        room = bert.create_room(preset="public_chat")
        anna.join(room)
        anna.post(API + "/pushers/set", gateway.pusher("phone"))
        path = bert.room_path(room, "send/m.room.message/")
        sent = [bert.put(f"{path}{number}", {"msgtype": "m.text", "body": "x"})["event_id"] for number in range(10)]
        gateway.wait_until(lambda _: sent[-1] in gateway.events(), 30)
        assert gateway.events() == sent[1:]
        assert len(set(gateway.ports)) < len(gateway.ports)


@pytest.mark.timeout(300)
def test_expensive_push_rules_delay_only_their_owner(context):
    with PushGateway() as gateway:
        node = context.node(settings=FEW | LOOPBACK).start()
        sender, anna, *attackers = (Client.register(node.port, f"user{number}") for number in range(6))
        noisy, quiet = sender.create_room(preset="public_chat"), sender.create_room(preset="public_chat")
        anna.join(quiet)
        for attacker in attackers:
            attacker.join(noisy)
            attacker.put(f"{API}/pushrules/global/room/{noisy}", {"actions": []})
            for number in range(30):
                rule = {"pattern": "a?" * 120 + f"*{number}", "actions": ["notify"]}
                attacker.put(f"{API}/pushrules/global/content/{number}", rule)
        for account in (anna, *attackers):
            account.post(API + "/pushers/set", gateway.pusher(account.user))

        def send(room, transaction, **content):
            path = sender.room_path(room, f"send/m.room.message/{transaction}")
            return sender.put(path, {"msgtype": "m.text", "body": "x"} | content)["event_id"]

        mention = {"m.mentions": {"user_ids": [attacker.user for attacker in attackers]}}
        # These notifications show that the node has loaded all pushers.
        send(noisy, "first", **mention)
        send(quiet, "first")
        gateway.wait_until(lambda _: len(gateway.events()) == 5)
        for number in range(20):
            send(noisy, number, body="a " * 30_000)
        earlier = send(noisy, "mention", **mention)
        later = send(quiet, "other")
        gateway.wait_until(lambda _: later in gateway.events(), 240)
        assert earlier not in gateway.events(), "the attackers' rules were evaluated first"
