"""What `warbler config check` or an add command accepts also works."""

from harness.agents import ENDPOINT, PASSWORD
from harness.appservices import add_file, add_service, registration, write_registration
from harness.browser import Browser
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.internet import Internet, page
from harness.matrix import Client
from harness.oauth import App
from harness.sites import Certificate


def test_container_names_and_a_default_port_work_on_three_nodes(context):
    internet = Internet(context)
    internet.names["my_bridge"] = ["127.0.0.5"]
    internet.pages = dict.fromkeys(["/?hook", "/_matrix/app/v1/ping"], page("{}", "application/json"))
    base = "https://chat.example.org"
    settings = {
        "server": {"public_base_url": base + ":443"},
        "alerts": {"webhook_url": "http://my_bridge?hook"},
        "mcp": {"enabled": True},
    }
    nodes = Cluster(context, 3, FEW | settings, network=internet).running()
    nodes[0].cli("config", "check", str(nodes[0].config))
    nodes[0].cli("alert", "test")
    eventually(lambda: internet.count("/?hook"), "the alert arrives")
    add_service(context, nodes[1], registration("irc", "http://my_bridge:80/"))
    nodes[2].cli("appservice", "ping", "irc")

    # A browser omits the port from `Origin`, and `Host` names the node, as it does behind some proxies.
    ports = [node.port for node in nodes]
    anna, app = Client.register(ports[0], "anna"), App(ports, "PIGEON")
    assert "code=" in Browser(ports).log_in(app.address().replace(":443", ""), anna.user, PASSWORD)
    for port in ("", ":443"):
        assert Browser(ports).open(app.address(scope="chat:read", resource=base + port + ENDPOINT)).status == 200


def test_add_commands_refuse_a_url_that_the_server_cannot_call(context):
    node = context.node(settings={"outbound": {"allowed_hosts": ["a"]}}).start()
    for url, named in {"http://b": "outbound.allowed_hosts", "http://a:70000": "URL", "http://a?x": "URL"}.items():
        service = add_file(node, write_registration(context, registration("irc", url)), check=False)
        assistant = node.cli("assistant", "add", "helper", "--url", url, "--model", "small", check=False)
        for result in (service, assistant):
            assert result.returncode == 1 and named in result.stdout + result.stderr


def test_config_check_refuses_a_key_of_another_certificate(context):
    (context.scratch / "other").mkdir()
    own, other = (Certificate(context.scratch / name, ["localhost"]) for name in ("", "other"))
    node = context.node()
    for key, status in ((own.key, 0), (other.key, 78)):
        node.listen = [{"port": node.port, "tls_certificate_file": str(own.chain), "tls_key_file": str(key)}]
        node.write_config()
        assert node.cli("config", "check", str(node.config), check=False).returncode == status
