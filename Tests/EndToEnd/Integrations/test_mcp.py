"""The MCP endpoint, used by the official SDK."""

import time

import pytest

from harness import audit_log
from harness.agents import (
    ENDPOINT,
    READ_TOOLS,
    Agent,
    RotatingProxy,
    ToolError,
    agent_messages,
    decide,
    mcp_settings,
    open_page,
    rpc,
    sent_texts,
    start_node,
)
from harness.assistant import in_thread, say
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import free_port


@pytest.mark.ci
def test_agent_reads_a_granted_room_and_sends_a_message_after_approval(context):
    node = start_node(context)
    anna = Client.register(node.port, "anna")
    room, other = anna.create_room(name="Launch"), anna.create_room()
    say(anna, room, "The launch is on Friday.")
    agent = Agent(context, node, anna, [room], "chat:read", "chat:propose")
    assert agent.texts("read_messages", room_id=room) == ["The launch is on Friday."]
    with pytest.raises(ToolError):
        agent.call("read_messages", room_id=other)

    proposal = agent.propose(room, "Reminder: Friday.")
    assert sent_texts(anna, room) == []
    assert decide(proposal, anna, "approve").status == 200

    (event,) = agent_messages(anna, room)
    assert (event["sender"], event["content"]["body"]) == (anna.user, "Reminder: Friday.")
    assert event["content"]["io.warbler.agent"] == {"name": "Scout"} and event["content"]["io.warbler.ai_generated"]


def test_endpoint_is_off_by_default(context):
    port = free_port()
    node = context.node(settings={"server": {"public_base_url": f"http://127.0.0.1:{port}"}}, port=port).start()
    assert rpc(port, None).status == 404
    with node.connect() as connection:
        assert connection.request("GET", f"/.well-known/oauth-protected-resource{ENDPOINT}").status == 404


@pytest.mark.timeout(180)
@pytest.mark.parametrize(("mode", "version"), [("auto", "2026-07-28"), ("legacy", "2025-11-25")])
def test_sdk_completes_oauth_and_uses_every_tool_with_each_request_on_another_node(context, mode, version):
    port = free_port()
    nodes = list(Cluster(context, 3, FEW | mcp_settings(port)).nodes.values())
    proxy = RotatingProxy(context, nodes, port)
    anna, ben = (Client.register(nodes[0].port, name) for name in ("anna", "ben"))
    room = anna.create_room(name="Launch", invite=[ben.user])
    ben.join(room)
    root = say(ben, room, "When is the launch?")
    say(anna, room, "On Friday.", **in_thread(root))
    last = say(ben, room, "Lunch is here.")

    agent = Agent(context, proxy, anna, [room], "chat:read", "chat:write", mode=mode)

    assert agent.session.protocol_version == version
    assert agent.tools() == READ_TOOLS | {"send_message"}
    assert agent.call("list_rooms") == {"rooms": [{"room_id": room, "name": "Launch", "encrypted": False}]}
    assert agent.texts("read_messages", room_id=room, limit=1) == ["Lunch is here."]
    assert agent.texts("read_messages", room_id=room, before=last) == ["On Friday.", "When is the launch?"]
    assert agent.texts("read_thread", room_id=room, thread_id=root) == ["On Friday.", "When is the launch?"]
    for _ in nodes:
        # Each node builds its own search index in the background.
        eventually(lambda: agent.texts("search_messages", query="friday") == ["On Friday."], "the search finds it")
    assert [person["user_id"] for person in agent.call("find_users", query="ben")["users"]] == [ben.user]
    sent = agent.call("send_message", room_id=room, text="At noon.", thread_id=root)
    assert agent.texts("read_thread", room_id=room, thread_id=root, limit=1) == ["At noon."]
    assert [event["event_id"] for event in agent_messages(ben, room)] == [sent["event_id"]]

    proposer = Agent(context, proxy, anna, [room], "chat:propose", mode=mode)
    assert decide(proposer.propose(room, "Rejected text."), anna, "reject").status == 200
    proposal = proposer.propose(room, "Approved text.")
    assert "Approved text." in open_page(proposal, anna).page.body.decode()
    assert decide(proposal, anna, "approve").status == 200
    assert sent_texts(ben, room) == ["At noon.", "Approved text."]

    assert proposer.portal.call(proposer.auth.delete_tokens)
    for node in nodes:
        eventually(lambda: rpc(node.port, proposer.token).status == 401, "the node refuses the revoked token")
    assert {one for one, path, status in proxy.requests if (path, status) == (ENDPOINT, 200)} == {
        node.port for node in nodes
    }
    assert [request for request in proxy.requests if request[2] >= 500] == []
    for action in ("agent.grant", "agent.send", "agent.propose", "agent.approve", "agent.reject", "agent.revoke"):
        audit_log.line(nodes[0], action, outcome="succeeded")
    logs = str(audit_log.audit(nodes[0], "list", "--count", 10_000)) + "".join(node.log_text() for node in nodes)
    assert [text for text in ("At noon", "Approved text", "Rejected text", "friday", agent.token) if text in logs] == []


@pytest.mark.timeout(180)
def test_stop_refuses_tokens_on_every_node_within_a_second_and_voids_proposals(context):
    port = free_port()
    nodes = list(Cluster(context, 3, FEW | mcp_settings(port)).nodes.values())
    anna = Client.register(nodes[0].port, "anna")
    room = anna.create_room()
    agent = Agent(context, RotatingProxy(context, nodes, port), anna, [room], "chat:propose")
    for node in nodes:
        browser = open_page(agent.propose(room, "Proposed before the stop."), anna)
        node.cli("agent", "stop", "--all")
        # The promise is a deadline, so the test must not poll.
        time.sleep(1)
        assert {rpc(one.port, agent.token).status for one in nodes} == {403}
        node.cli("agent", "resume", "--all")
        eventually(lambda: {rpc(one.port, agent.token).status for one in nodes} == {200}, "all nodes resume")
        assert browser.fill().status == 404
    assert sent_texts(anna, room) == []

    # Without a quorum, a node cannot learn of a stop.
    for node in nodes[1:]:
        node.kill()
    time.sleep(1)
    assert rpc(nodes[0].port, agent.token).status == 503
