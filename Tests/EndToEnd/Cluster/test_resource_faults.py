"""Each directory and outside service hangs and then fails for one node, as clients behind HAProxy see it."""

import itertools
import re
import shutil
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from urllib.parse import urlsplit

import pytest

from harness import media, search, web_client
from harness.alerts import Webhook, alert_list
from harness.appservice_recorder import Recorder
from harness.appservices import add_service
from harness.audit_log import Rsyslog
from harness.backups import backup_status, control_leader
from harness.browser import Browser
from harness.eventually import eventually
from harness.gray_failures import readiness
from harness.ldap_server import ADA, LDAPServer
from harness.lemonldap import Lemonldap
from harness.mail import MailServer
from harness.matrix import Client, now
from harness.media_store import add_store, wait_for_offload
from harness.node import free_port
from harness.oauth import App
from harness.providers import PAGES, provider_settings, visit_provider
from harness.push_gateway import PushGateway
from harness.resource_faults import ResourceCluster
from harness.traffic import Traffic
from harness.web import SERVER
from harness.wire import Connection, Transport

#: Every request that begins this long after a fault must succeed.
REACTION_SECONDS = 15
PUBLIC = {"server": {"public_base_url": SERVER}}
COUNTER = itertools.count()


@dataclass
class Resource:
    #: A pattern for the words with which an alert names the resource.
    name: str
    #: Returns the start of the resource's paths on a node. A service has a `port` instead.
    path: Callable | None = None
    port: int = 0
    settings: dict = field(default_factory=dict)
    #: These receive the cluster and a client that is connected to HAProxy.
    prepare: Callable = lambda *_: None
    #: Gives the job that uses the resource to the faulty node.
    assign: Callable = lambda cluster: cluster.move_leaders("b")
    #: Waits until the faulty node uses the resource, if `use` does not.
    await_use: Callable | None = None
    #: Makes the faulty node use the resource right after it has broken, without waiting for the result.
    provoke: Callable = lambda *_: None
    #: Sends requests that need the resource, and checks their effect.
    use: Callable = lambda *_: None


def _use_files(_, client):
    picture = media.png(300 + next(COUNTER), 200)
    place = media.upload(client, picture, "image/png")
    assert media.download(client, place) == picture
    assert media.thumbnail(client, place, 96, 96)[0]


def _search(_, client):
    word = f"word{next(COUNTER)}x"
    event = search.send(client, client.create_room(), word)
    assert search.event_ids(client, word) == [event]


def _in_data(directory, name=None, **options):
    return lambda _: Resource(name or f"directory {directory}", lambda node: node.data / directory, **options)


def _log(name, path, **logging):
    return Resource(name, path, settings={"logging": {"access_log": True, **logging}})


def _access_log(context):
    return _log("access log file", lambda _: context.scratch / "access", access_file=str(context.scratch / "access"))


def _web_client(context):
    directory = shutil.copytree(web_client.DIRECTORY, context.scratch / "web")
    port = free_port()

    def use(cluster, _):
        with Connection(cluster.port) as connection:
            assert connection.exchange(f"GET / HTTP/1.1\r\nHost: {web_client.HOST}:{port}\r\n\r\n".encode()).status == 200

    settings = PUBLIC | web_client.settings(port, directory=directory)
    return Resource("web client's files", lambda _: directory, settings=settings, use=use)


def _backup_target(context):
    target, recovery = context.scratch / "target", context.scratch / "recovery"

    def use(cluster, _):
        moment = time.time() * 1_000
        eventually(
            lambda: backup_status(cluster.nodes["a"])["targets"][0], "the backup advances",
            until=lambda status: (status["restorable_until"] or 0) > moment,
        )  # fmt: skip

    return Resource(
        "backup target", lambda _: target, settings={"testing": {"backup_retry_seconds": 1}}, use=use,
        prepare=lambda cluster, _: cluster.nodes["a"].cli("backup", "start", target, "--recovery-file", recovery),
    )  # fmt: skip


def _media_store(context):
    def use(cluster, client):
        _use_files(cluster, client)
        wait_for_offload(cluster.nodes["a"])

    store = context.scratch / "store"
    return Resource(
        "media store", lambda _: store, prepare=lambda cluster, _: add_store(cluster.nodes["a"], store, 0), use=use
    )


def _ldap(context):
    server = context.cleanup.enter_context(LDAPServer(context.scratch / "directory", [ADA]))
    return Resource(
        "LDAP directory", port=server.tls_port, settings={"ldap": server.settings()},
        use=lambda cluster, _: Client.login(cluster.port, "ada", ADA["password"]),
    )  # fmt: skip


def _oidc(context):
    callback = f"{SERVER}{PAGES}/callback/company"
    provider = context.cleanup.enter_context(Lemonldap(context.scratch / "provider", free_port(), callback))

    def use(cluster, _):
        browser = Browser([cluster.port])
        browser.open(App([cluster.port], f"DEVICE{next(COUNTER)}").address())
        assert visit_provider(browser, provider, "dwho").status in (200, 303)

    settings = PUBLIC | provider_settings(provider.issuer)
    return Resource("OIDC provider company", port=provider.port, settings=settings, use=use)


def _syslog(context):
    receiver = context.cleanup.enter_context(Rsyslog(context.scratch / "rsyslog"))
    settings = {"logging": {**receiver.settings, "access_log": True}}
    return Resource("the syslog receiver", port=receiver.port, settings=settings)


def _audit_syslog(context):
    receiver = context.cleanup.enter_context(Rsyslog(context.scratch / "rsyslog"))

    def use(cluster, _):
        user = Client.register(cluster.port, f"audited{next(COUNTER)}").user
        eventually(lambda: user in str(receiver.messages()), "the receiver gets the entry", 60)

    return Resource("audit log's syslog receiver", port=receiver.port, settings={"audit": receiver.settings}, use=use)


def _smtp(context):
    mail = MailServer(context)

    def invite(cluster, _):
        name = f"guest{next(COUNTER)}"
        cluster.nodes["a"].cli("user", "invite", name, "--email", f"{name}@corp.example")
        return f"{name}@corp.example"

    def use(cluster, client):
        mail.wait_for(invite(cluster, client), seconds=120)

    def assign(cluster):
        # Only a node that leads a partition takes over messages.
        eventually(
            lambda: all(any(one["leader"] for one in node.status()["partitions"]) for node in cluster.running()),
            "the leaders are spread",
        )
        cluster.make_faulty(control_leader(cluster))

    settings = PUBLIC | mail.settings | {"testing": {"balance_seconds": 1}}
    return Resource("email_failing", port=mail.port, settings=settings, assign=assign, provoke=invite, use=use)


def _bridge(context):
    bridge = Recorder(context)
    bridge.registration["namespaces"]["rooms"] = [{"regex": ".*", "exclusive": False}]

    def use(_, client):
        client.send(client.create_room(), "1", body := f"bridged {next(COUNTER)}")
        bridge.wait_until(lambda: body in bridge.arrivals, 90)

    return Resource(
        "server of an integration", port=urlsplit(bridge.registration["url"]).port, use=use,
        prepare=lambda cluster, _: add_service(context, cluster.nodes["a"], bridge.registration),
    )  # fmt: skip


def _push_gateway(context):
    gateway, rooms = context.cleanup.enter_context(PushGateway()), []

    def notify(_, client):
        return client.send(rooms[0], f"push{next(COUNTER)}", "wake up")

    def prepare(cluster, client):
        rooms.append(client.create_room(preset="public_chat"))
        for name in "ben", "carl":
            member = Client.register(cluster.port, name)
            member.post("/_matrix/client/v3/pushers/set", gateway.pusher(name))
            member.join(rooms[0])

    def await_push(cluster, client):
        before = cluster.faulty.metric("warbler_push_requests_total")

        def is_pushed_by_the_new_leader():
            event = notify(cluster, client)
            gateway.wait_until(lambda _: gateway.events().count(event) >= 2, 90)
            return cluster.faulty.metric("warbler_push_requests_total") >= before + 2

        eventually(is_pushed_by_the_new_leader, "the faulty node has used the gateway", 90)

    return Resource(
        "push gateway", port=gateway.server.server_port, prepare=prepare, provoke=notify, await_use=await_push,
        settings={"push": {"allowed_private_networks": ["127.0.0.1"]}},
    )  # fmt: skip


#: A node that cannot write its databases exits.
STORAGE = "E-DISK-IO|directory"

RESOURCES = {
    "stderr": lambda _: _log("standard error", lambda node: node.log),
    "access-log": _access_log,
    "data": _in_data("", STORAGE, use=_use_files),
    "log": _in_data("log", f"{STORAGE} log"),
    "state": _in_data("state", f"{STORAGE} state"),
    "keys": _in_data("keys"),
    "media": _in_data("media", use=_use_files),
    "thumbnails": _in_data("thumbnails", use=_use_files),
    "search-index": _in_data("search-index", settings={"testing": search.CURRENT_INDEX}, use=_search),
    "configuration": lambda _: Resource("TLS certificate file", lambda node: node.config_folder),
    "web-client": _web_client,
    "backup-target": _backup_target,
    "media-store": _media_store,
    "ldap": _ldap,
    "oidc": _oidc,
    "syslog": _syslog,
    "audit-syslog": _audit_syslog,
    "smtp": _smtp,
    "bridge": _bridge,
    "push-gateway": _push_gateway,
}


def _alerts_about(node, name):
    return [f"{one['kind']} {one['evidence']}" for one in alert_list(node)["alerts"] if one.get("target") == name]


@pytest.mark.timeout(600)
@pytest.mark.parametrize("kind", RESOURCES)
def test_other_nodes_serve_and_an_alert_names_the_resource(context, kind):
    context.transport = Transport.TLS
    resource = RESOURCES[kind](context)
    testing = {"alert_hold_seconds": 2, **resource.settings.get("testing", {})}
    settings = {"partitions": {"count": 4}, **media.MANY_TRANSFERS, **resource.settings, "testing": testing}
    cluster = ResourceCluster(context, settings, resource.port)
    anna = Client.register(cluster.port, "anna")
    resource.prepare(cluster, anna)
    assert {path.name for path in cluster.faulty.data.iterdir() if path.is_dir()} <= RESOURCES.keys()

    for hangs in True, False:
        resource.assign(cluster)
        faulty = cluster.faulty
        name = cluster.status(faulty)["reported_by"]
        healthy = next(node for node in cluster.running() if node is not faulty)
        (resource.await_use or resource.use)(cluster, anna.clone())
        traffic, began = Traffic(cluster.port, 5, f"sender{hangs:d}"), now()
        with cluster.broken_files(resource.path(faulty), hangs) if resource.path else cluster.broken_service(hangs):
            resource.provoke(cluster, anna.clone())
            traffic.wait_for_all_clients(began + REACTION_SECONDS)
            # HAProxy takes the nodes in turn.
            for _ in range(3):
                resource.use(cluster, anna.clone())
            eventually(
                lambda: _alerts_about(healthy, name), f"an alert names the node and {resource.name}", 90,
                until=lambda alerts: re.search(resource.name, str(alerts)), interval=0.5,
            )  # fmt: skip
        eventually(lambda: readiness(faulty).get("ready"), "the node is ready again", 120, interval=0.5)
        resource.use(cluster, anna.clone())
        eventually(lambda: _alerts_about(healthy, name), "the alert resolves", 120, until=lambda alerts: not alerts)
        cluster.wait_until(lambda status: status["failure_tolerance"] == 1, healthy)
        traffic.finish(allow_failures=True)
        assert traffic.last_failure_began < began + REACTION_SECONDS, traffic.failures[-5:]


@pytest.mark.timeout(180)
@pytest.mark.parametrize("hangs", [True, False])
def test_another_node_delivers_the_alerts_if_the_notifier_cannot_reach_the_webhook(context, hangs):
    webhook = Webhook(context)
    settings = {"alerts": {"webhook_url": webhook.url}, "testing": {"alert_hold_seconds": 2}}
    cluster = ResourceCluster(context, {"partitions": {"count": 4}, **settings}, urlsplit(webhook.url).port)
    a, b, _ = cluster.nodes.values()
    a.stop()
    eventually(lambda: alert_list(b).get("notifying_node") == "b", "node b delivers the alerts")
    a.start()
    cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
    with cluster.broken_service(hangs):
        assert alert_list(b)["notifying_node"] == "b"
        b.cli("alert", "test", check=False)
        eventually(lambda: "cannot use the alert webhook" in str(webhook.accepted), "the alert arrives", 60)


@pytest.mark.timeout(180)
def test_outage_that_all_nodes_share_leaves_them_ready(context):
    server = context.cleanup.enter_context(LDAPServer(context.scratch / "directory", [ADA]))
    cluster = ResourceCluster(context, {"partitions": {"count": 4}, "ldap": server.settings()})
    server.stop()
    end = now() + REACTION_SECONDS

    def observe():
        assert all(readiness(node)["ready"] for node in cluster.nodes.values())
        return now() > end

    eventually(observe, "the observation ends", interval=0.5)
    assert "cannot use the LDAP directory" in cluster.nodes["a"].cli("status", check=False).stdout


@pytest.mark.timeout(180)
def test_the_only_node_that_lacks_no_resource_leads(context):
    cluster = ResourceCluster(context, {"partitions": {"count": 4}})
    a, b, c = cluster.nodes.values()
    cluster.move_leaders("b")
    (c.data / "thumbnails").rename(c.root / "thumbnails")
    with cluster.broken_files(b.data / "media", hangs=False):
        eventually(lambda: all(one["leader"] for one in a.status()["partitions"]), "node a leads everything")
        anna = Client.register(cluster.port, "anna")
        anna.send(anna.create_room(), "1", "with the votes of the other nodes")
