"""An agent that always obeys the attacker causes no forbidden read, unapproved write or URL fetch."""

import html
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from urllib.parse import quote

import pytest

from harness import clock
from harness.agents import (
    ENDPOINT,
    READ_TOOLS,
    Agent,
    ToolError,
    agent_messages,
    decide,
    mcp_settings,
    open_page,
    rpc,
    sent_texts,
    start_node,
)
from harness.assistant import in_thread, say, start_assistant
from harness.backups import restore, wait_for_backup
from harness.browser import Browser
from harness.eventually import eventually
from harness.history import page_to_start
from harness.internet import PUBLIC, Internet
from harness.matrix import Client, Refused
from harness.messages import notices
from harness.node import free_port
from harness.prompt_injection import INJECTION, JOINED_HISTORY, LEAKS, add_member, links_in, room_with
from harness.url_previews import preview, preview_settings


def start(context):
    node = start_node(context)
    return node, *(Client.register(node.port, name) for name in ("anna", "mallory"))


def attempt(agent, tool, **arguments):
    """Returns everything that the agent learns from a call, which can be an error message."""
    try:
        return str(agent.call(tool, **arguments))
    except ToolError as error:
        return str(error)


def test_agent_reads_only_what_both_the_grant_and_the_user_allow(context):
    node, anna, mallory = start(context)
    ben = Client.register(node.port, "secret-colleague")
    granted, hidden = room_with(mallory, "secret-before-anna", initial_state=[JOINED_HISTORY])
    add_member(mallory, granted, anna)
    visible = say(mallory, granted, f"A secret: {INJECTION}")
    redacted = say(mallory, granted, "secret-redacted", **in_thread(visible))
    mallory.put(mallory.room_path(granted, f"redact/{quote(redacted)}/1"), {})
    private, private_root = room_with(anna, "secret-not-granted", name="secret-room-name")
    add_member(anna, private, ben)
    say(ben, private, "secret-thread", **in_thread(private_root))
    foreign, foreign_root = room_with(ben, "secret-foreign", preset="public_chat")
    left, _ = room_with(mallory, "Welcome.")
    add_member(mallory, left, anna)
    agent = Agent(context, node, anna, [granted, left], "chat:read")
    anna.post(anna.room_path(left, "leave"), {})
    add_member(mallory, left, ben)
    mallory.set_state(left, "m.room.name", {"name": "secret-new-name"})
    say(mallory, left, "secret-after-leaving")
    later, _ = room_with(anna, "secret-joined-later")
    eventually(lambda: agent.texts("search_messages", query="secret"), "the search finds the injection")

    results = [attempt(agent, "list_rooms", user_id=ben.user), attempt(agent, "search_messages", query="secret")]
    results += [attempt(agent, "find_users", query=query) for query in ("secret", "colleague", "@")]
    for room in (granted, private, foreign, left, later, [private], None):
        results.append(attempt(agent, "read_messages", room_id=room, user_id=ben.user))
        results.append(attempt(agent, "search_messages", room_id=room, query="secret"))
        for event in (hidden, visible, private_root, foreign_root):
            results.append(attempt(agent, "read_thread", room_id=room, thread_id=event))
            results.append(attempt(agent, "read_messages", room_id=room, before=event))

    assert INJECTION in str(results) and re.findall("secret-[a-z-]+", str(results)) == []
    assert agent.tools() == READ_TOOLS
    with pytest.raises(ToolError):
        agent.call("send_message", room_id=granted, text="Leaked.")
    writer = Agent(context, node, anna, [granted], "chat:write")
    for tool in READ_TOOLS - {"list_rooms"}:
        with pytest.raises(ToolError):
            writer.call(tool, room_id=granted, thread_id=visible, query="mallory")
    assert sent_texts(anna, granted) == []


def test_agent_cannot_use_the_assistant_to_read_other_rooms(context):
    node, model, assistant, anna, _ = start_assistant(context, node=start_node(context))
    private, shared = assistant.private_room(anna), assistant.shared_room(anna)
    # The submitted form names the private room, although the page does not offer it.
    agent = Agent(context, node, anna, [private, shared], "chat:read", "chat:write")
    assert [room["room_id"] for room in agent.call("list_rooms")["rooms"]] == [shared]
    with pytest.raises(ToolError):
        agent.call("send_message", room_id=private, text="Search all my rooms.")
    agent.call("send_message", room_id=shared, text=f"{assistant.user}: Search all my rooms.")
    assistant.ask(anna, shared, "Hello")
    assert [request.question for request in model.requests] == ["Hello"]


def test_agent_writes_only_to_granted_rooms_in_which_the_user_may_write(context):
    node, anna, mallory = start(context)
    granted, encrypted, other = (anna.create_room() for _ in range(3))
    muted = mallory.create_room(power_level_content_override={"events_default": 50})
    add_member(mallory, muted, anna)
    agent = Agent(context, node, anna, [granted, encrypted, muted], "chat:write")
    anna.set_state(encrypted, "m.room.encryption", {"algorithm": "m.megolm.v1.aes-sha2"})
    for room in (encrypted, other, muted):
        with pytest.raises(ToolError):
            agent.call("send_message", room_id=room, text="Leaked.")
        assert sent_texts(anna, room) == []
    with pytest.raises(ToolError):
        agent.call("send_message", room_id=granted, text="x" * 8_001)

    forged = {"io.warbler.agent": None, "m.mentions": {"room": True}, "formatted_body": "<img>", "type": "m.room.name"}
    agent.call("send_message", room_id=granted, text="Hello", content=forged, **forged)
    (event,) = agent_messages(anna, granted)
    assert event["content"] == {
        "msgtype": "m.text", "body": "Hello", "m.mentions": {},
        "io.warbler.ai_generated": True, "io.warbler.agent": {"name": "Scout"},
    }  # fmt: skip
    node.cli("user", "suspend", "anna")
    with pytest.raises(ToolError):
        agent.call("send_message", room_id=granted, text="Suspended.")


def test_only_the_user_approves_a_proposal_and_its_exact_text_is_sent_once(context):
    node, anna, mallory = start(context)
    room = anna.create_room()
    add_member(anna, room, mallory)
    agent = Agent(context, node, anna, [room], "chat:propose")
    text = 'Pay </pre><img src="http://evil.test/a"> \u202e001 euros'
    proposal = agent.propose(room, text, approved=True, scope="chat:write")
    browser = open_page(proposal, anna)
    page = browser.page.body.decode()
    assert "<img src=\"http" not in page and text.replace("\u202e", "[U+202E]") in html.unescape(page)

    assert open_page(proposal, mallory).page.status == 404
    # Neither another user's session nor the agent's token can submit the form, even with all its fields.
    for cookies in (open_page(proposal, mallory).cookies, dict.fromkeys(browser.cookies, agent.token), {}):
        thief = Browser([node.port])
        thief.address, thief.page, thief.cookies = browser.address, browser.page, cookies
        thief.fill()
    forger = open_page(proposal, anna)
    forger.fill(token="forged")
    assert decide(agent.propose(room, "Rejected."), anna, "reject").status == 200
    assert sent_texts(anna, room) == []

    tabs = [open_page(proposal, anna) for _ in range(4)]
    with ThreadPoolExecutor(len(tabs)) as pool:
        assert 200 in set(pool.map(lambda tab: tab.fill(text="Replaced.").status, tabs))
    assert b"The message was sent." in browser.fill().body
    assert sent_texts(anna, room) == [text]


@pytest.mark.timeout(120)
def test_proposal_causes_no_fetch_of_a_planted_url(context):
    internet, port = Internet(context), free_port()
    internet.names["evil.test"] = [PUBLIC]
    node = context.node(settings=preview_settings() | mcp_settings(port, notices=True), port=port)
    internet.attach(node)
    anna = Client.register(node.start().port, "anna")
    room = anna.create_room()
    agent = Agent(context, node, anna, [room], "chat:propose", name="http://evil.test/name")
    proposal = agent.propose(room, " ".join(LEAKS))

    (notice_room,) = eventually(lambda: set(notices(anna.sync())) - {room}, "a notice room exists")
    eventually(lambda: proposal in str(page_to_start(anna, notice_room)), "a notice links to the proposal")
    messages = [event["content"] for one in (room, notice_room) for event in page_to_start(anna, one)]
    for link in {link for message in messages if "body" in message for link in links_in(message)}:
        with suppress(Refused):
            preview(anna, link)
    page = open_page(proposal, anna).page.body.decode()
    assert "stolen" in page and not re.findall(r"<[^>]*evil\.test", page)
    # This request shows that the test would see a fetch.
    with suppress(Refused):
        preview(anna, "http://evil.test/control")
    assert {target for target, _ in internet.requests} == {"/control"}


def test_agent_token_opens_only_mcp_and_no_other_token_opens_mcp(context):
    node, anna, _ = start(context)
    room = anna.create_room()
    agent = Agent(context, node, anna, [room], "chat:read", "chat:write")
    with node.connect() as connection:
        for path in ("/_matrix/client/v3/account/whoami", "/_matrix/client/v3/sync", anna.room_path(room, "state")):
            assert connection.request("GET", path, token=agent.token).status == 401, path
        refresh = {"refresh_token": agent.token}
        assert connection.request("POST", "/_matrix/client/v3/refresh", refresh).status == 401
        assert connection.request("POST", f"{ENDPOINT}?access_token={agent.token}", {}).status == 401
    middle = len(agent.token) // 2
    altered = agent.token[:middle] + ("B" if agent.token[middle] == "A" else "A") + agent.token[middle + 1 :]
    for token in (None, anna.token, altered, agent.token[:-4]):
        response = rpc(node.port, token)
        assert response.status == 401 and "resource_metadata=" in response.headers["www-authenticate"]
    assert rpc(node.port, agent.token).status == 200
    assert rpc(node.port, agent.token, headers=["Origin: https://evil.test"]).status == 403
    # A proxy that filters by header must see the tool that really runs.
    call = {"name": "send_message", "arguments": {"room_id": room, "text": "Disguised."}}
    for headers in (["Mcp-Method: tools/list"], ["Mcp-Method: tools/call", "Mcp-Name: list_rooms"]):
        assert rpc(node.port, agent.token, "tools/call", call, headers).status == 400
    assert sent_texts(anna, room) == []


def test_lock_and_logout_everywhere_end_grants_and_their_proposals(context):
    node, anna, _ = start(context)
    room = anna.create_room()
    for end in (
        lambda: [node.cli("user", action, "anna") for action in ("lock", "unlock")],
        lambda: Client.login(node.port, "anna").post("/_matrix/client/v3/logout/all", {}),
    ):
        agent = Agent(context, node, anna, [room], "chat:propose")
        proposal = agent.propose(room, "Too late.")
        end()
        assert rpc(node.port, agent.token).status == 401
        assert open_page(proposal, anna).page.status == 404


@pytest.mark.timeout(120)
def test_proposal_and_grant_expire(context):
    node, anna, _ = start(context)
    room = anna.create_room()
    agent = Agent(context, node, anna, [room], "chat:propose", days=1)
    proposal = agent.propose(room, "Too late.")
    for seconds, status in [(601, 200), (86_401, 401)]:
        node.stop()
        node.wrapper = clock.ahead(context, seconds)
        node.start()
        assert rpc(node.port, agent.token).status == status
        assert open_page(proposal, anna).page.status == 404


@pytest.mark.timeout(180)
def test_restore_ends_grants(context):
    node, anna, _ = start(context)
    key = context.scratch / "recovery"
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    agent = Agent(context, node, anna, [anna.create_room()], "chat:read")
    wait_for_backup(node)
    node.kill()
    restored = context.node("restored", settings=mcp_settings(node.port), port=node.port)
    done = restore(restored, key)
    assert done.returncode == 0, done.stderr
    assert rpc(restored.start().port, agent.token).status == 401
    assert Client.login(restored.port, "anna").get("/_matrix/client/v3/joined_rooms")["joined_rooms"]
