"""The console's pages for operators: live updates, quorum loss, draining, drills, alerts and settings."""

import time
from urllib.parse import urlencode

import pytest

from harness.console import CONSOLE, ConsoleCluster, Session
from harness.console_data import ConsoleData
from harness.eventually import eventually
from harness.login_pages import press
from harness.wire import is_listening

HOSTILE = "x\"><img src=x onerror=alert(1)>'"


def _shows(window, text, seconds=60):
    return eventually(lambda: window.text, f"the page shows {text!r}", seconds, until=lambda seen: text in seen)


def _follow(window, link):
    """Opens the form of an action with the mouse."""
    with window.arriving():
        window.click(f'#content a[href^="/console/{link}"]')


def _confirm(window):
    with window.arriving():
        window.click("form.card button")


@pytest.mark.serial
@pytest.mark.timeout(300)
def test_killed_node_and_lost_quorum_appear_without_a_reload(context):
    console = ConsoleCluster(context)
    data, owner = ConsoleData(console), console.sign_in("owner")
    overview, cluster = console.window(owner, "overview"), console.window(owner, "cluster")
    form = console.window(owner, "users/invite")
    form.click("#field-name")
    form.type("unfinished")
    cluster.run("document.querySelector('#content a[href$=\"drain?name=b\"]').focus(); window.wasLoaded = true")

    def audited():
        return [each for each in data.json("audit", "list", "--count", "1000")["entries"] if each.get("actor") == owner.user]

    before = audited()

    console.nodes["c"].kill()
    killed = time.monotonic()
    for window in (cluster, overview):
        assert "2 of 3" in _shows(window, "Node c is down, but the chat is still available")
    seconds = time.monotonic() - killed
    context.note(f"a killed node appeared after {seconds:.1f} s")
    assert seconds < 5
    assert cluster.run("window.wasLoaded && document.activeElement.search") == "?name=b", "the update moved the focus"
    assert "Installation checks" in overview.text, "a quick update removed the parts that it omits"
    assert "On c, run:" in overview.text
    _shows(cluster, "cannot tolerate another node failure")
    assert before and audited() == before, "the updates added audit entries"
    console.look(cluster, "node-down")

    console.nodes["b"].kill()
    for window in (cluster, form):
        text = _shows(window, "The cluster has no quorum")
        assert "warbler cluster status" in text and "warbler cluster recover" in text and "Partitions led" not in text
    console.look(cluster, "no-quorum")
    # A visitor receives the same page as an owner, and that page names no node and no user.
    page = Session(console, owner.account, {}).get("cluster")
    assert page.status == 503 and page.html == owner.get("cluster").html and "127.0.0.1" not in page.html
    visitor = console.web.window(width=390)
    visitor.open(CONSOLE)
    console.look(visitor, "no-quorum-visitor")

    # A node that starts without a quorum says so too.
    console.node.kill()
    _shows(cluster, "the node does not respond")
    console.node.launch()
    eventually(lambda: is_listening(console.node.port), "the node listens")
    eventually(lambda: "The cluster has no quorum" in owner.get("cluster").text, "the node reports the lack of a quorum")

    for name in "bc":
        console.nodes[name].launch()
    _shows(cluster, "3 of 3")
    assert cluster.run("window.wasLoaded") and "no quorum" not in cluster.text
    _shows(form, "Cancel")
    assert form.run("document.querySelector('#field-name').value") == "unfinished"
    visitor.sent_to(f"{CONSOLE.removesuffix('console')}_matrix")
    assert not cluster.complaints + overview.complaints + form.complaints


@pytest.mark.timeout(400)
def test_operator_drains_resumes_and_removes_a_node(context):
    console = ConsoleCluster(context)
    operator = console.sign_in("operator")
    window = console.window(operator, "cluster")

    def node_c():
        return next(node for node in console.status()["nodes"] if node["name"] == "c")

    eventually(lambda: window.run("document.querySelectorAll('.matrix td.info').length") == 6, "all links are measured")
    _follow(window, "cluster/drain?name=c")
    assert "Node c hands its work over" in window.text and node_c()["state"] == "up"
    _confirm(window)
    assert "Node c is drained" in window.text
    assert (node_c()["state"], node_c()["leader_count"]) == ("draining", 0)
    assert window.address == f"{CONSOLE}/cluster", "a reload would repeat the action"
    press(window, "Done")
    assert "Drained" in window.text
    _follow(window, "cluster/undrain?name=c")
    _confirm(window)
    assert node_c()["state"] == "up"

    page = operator.post("cluster/remove?name=c", confirmation="b")
    assert page.status == 400 and "does not match" in page.text and node_c()["state"] == "up"
    assert operator.get("cluster/remove?name=z").status == 404
    assert "Node c is removed" in operator.submit("cluster/remove?name=c", confirmation="c").text
    assert "2 of 2" in operator.get("cluster", node=console.node).text


@pytest.mark.timeout(400)
def test_drills_are_listed_and_a_failed_drill_is_prominent(context):
    console = ConsoleCluster(context, settings={"testing": {"alert_hold_seconds": 1}})
    data, operator = ConsoleData(console), console.sign_in("operator")
    window = console.window(operator, "backups")
    assert "Backups are not set up" in window.text and "sudo warbler backup start" in window.text
    console.look(window, "no-backup")

    data.backup()
    window.open(f"{CONSOLE}/backups")
    _follow(window, "backups/drill")
    assert data.target in window.text
    _confirm(window)
    assert "The restore drill passed" in window.text
    assert [each["result"] for each in data.json("backup", "history")["drills"]] == ["passed"] * 2

    page = operator.post("backups/drill?target=/nowhere")
    assert page.status == 404 and "is not a backup target" in page.text
    data.failed_drill("the recovery key does not match")
    window.open(f"{CONSOLE}/backups")
    assert "Last restore drill\n\nFailed" in window.text and "needs attention" in window.text
    assert "Unverified" in window.text and f"backup drill {data.target} --recovery-file" in window.text
    assert window.run("[...document.querySelectorAll('.list .badge')].map(each => each.innerText)") == [
        "Drill failed", "Failed", "Passed", "Passed",
    ]  # fmt: skip

    # The failure raises an alert, which can be silenced.
    window.open(f"{CONSOLE}/alerts")
    name = f"Restore drill failed: {data.target}"
    _shows(window, name)
    _follow(window, "alerts/silence?kind=drill_failed")
    assert f"“{name}”" in window.text
    _confirm(window)
    assert [each["kind"] for each in data.json("alert", "list")["silences"]] == ["drill_failed"]
    press(window, "Done")
    _follow(window, "alerts/unsilence")
    _confirm(window)
    assert not data.json("alert", "list")["silences"]


@pytest.mark.timeout(900)
def test_pages_are_accessible_escape_their_input_and_hide_secrets(context):
    def prepare(name, node):
        if name == "c":
            node.settings = {**node.settings, "server": {**node.settings["server"], "registration": "closed"}}

    secret = "correct-horse-battery"
    settings = {"branding": {"name": HOSTILE}, "alerts": {"webhook_url": f"https://hooks.example/{secret}"}}
    console = ConsoleCluster(context, settings=settings, prepare=prepare)
    data, owner = ConsoleData(console), console.sign_in("owner")
    assert "No open alerts" in owner.get("alerts").text
    data.backup()
    console.node.cli("alert", "test")

    page = owner.get("settings?show=all", node=console.node)
    assert "alerts.webhook_url" in page.text and secret not in page.html
    assert "should be the same on all nodes" in page.text and "Should match c: " in page.text
    assert "1 of " in owner.get("settings?q=WEBHOOK_URL").text

    hostile = urlencode({"kind": "test", "target": HOSTILE, "name": HOSTILE, "q": HOSTILE})
    paths = ["overview", "alerts", "cluster", "backups", "settings", "cluster/remove?name=c", "none"]
    paths += [f"{path}?{hostile}" for path in ("alerts/silence", "cluster/drain", "settings", "backups/drill")]
    for width, dark, language in [(1280, False, "en"), (1280, True, "zh"), (390, False, "de"), (390, True, "en")]:
        window = console.window(owner, width=width, dark=dark, language=language)
        for number, path in enumerate(paths):
            window.open(f"{CONSOLE}/{path}")
            assert window.run("document.documentElement.lang") == language
            assert window.run("document.querySelector('.brand').innerText") == HOSTILE
            assert window.run("document.querySelectorAll('img, [style], [onerror]').length") == 1, "only the logo"
            console.look(window, f"{width}-{language}-{number}")
        window.open("about:blank")
