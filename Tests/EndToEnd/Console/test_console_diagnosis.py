"""The resource usage of the nodes, and times in the viewer's time zone."""

import re
from datetime import datetime, timedelta, timezone

from harness.console import CONSOLE, ConsoleCluster
from harness.eventually import eventually

TIME = r"\d{4}-\d\d-\d\d \d\d:\d\d(?::\d\d)? UTC(?:[+-]\d\d:\d\d)?"


def test_cluster_page_shows_resources_and_no_values_of_a_dead_node(context):
    console = ConsoleCluster(context)
    window = console.window(console.sign_in("owner"), "cluster")

    def rows():
        texts = window.run("[...document.querySelectorAll('#resources tbody tr')].map(row => row.innerText)")
        return [" ".join(text.split()[1:]) for text in texts]

    # A new node has no trend of its storage.
    measured = re.compile(r"[\d.]+% [\d.]+ MiB [\d.,]+ ms Unknown \d+ (s|min)")
    eventually(rows, "all nodes report", until=lambda seen: len(seen) == 3 and all(map(measured.fullmatch, seen)))
    console.nodes["c"].kill()
    eventually(rows, "the values are unknown", until=lambda seen: seen[2:] == [" ".join(["Unknown"] * 5)])
    console.look(window, "resources")


def test_cluster_page_shows_the_problem_and_the_drain_of_a_degraded_node(context):
    console = ConsoleCluster(context)
    window = console.window(console.sign_in("owner"), "cluster")
    full = console.nodes["c"]
    full.stop()
    full.settings = {**full.settings, "storage": {**full.settings.get("storage", {}), "reserve_low_bytes": 1 << 44}}
    full.write_config()
    full.launch()

    def state():
        return " ".join(window.run("document.querySelector('.nodes tbody').rows[2].cells[1].innerText").split())

    eventually(state, "the page names the problem", until=lambda seen: seen == "Degraded Disk nearly full")
    console.node.cli("cluster", "drain", "c")
    eventually(state, "the page shows the drain", until=lambda seen: seen == "Drained Disk nearly full")


def test_times_and_date_filters_use_the_time_zone_of_the_browser(context):
    console = ConsoleCluster(context, nodes=1)
    owner = console.sign_in("owner")
    window = console.window(owner)

    def instants(text):
        return [datetime.fromisoformat(re.sub(" UTC$", "Z", time).replace(" UTC", "")) for time in re.findall(TIME, text)]

    (instant,) = eventually(lambda: instants(owner.get("audit?action=role").text)[-1:], "the role is audited")
    # At any time, the date in one of these zones differs from the date in UTC.
    for name, hours in (("Pacific/Kiritimati", 14), ("Pacific/Pago_Pago", -11), ("Asia/Kolkata", 5.5)):
        window.ask("Emulation.setTimezoneOverride", timezoneId=name)
        zone = timezone(timedelta(hours=hours))
        day = instant.astimezone(zone).date()
        window.open(f"{CONSOLE}/audit?action=role&since={day}&until={day + timedelta(days=1)}")
        with window.arriving():
            window.choose("Filter")
        shown = instants(window.text)
        assert instant in shown and {time.tzinfo for time in shown} == {zone}
    console.look(window, "local-times")

    # A live update must not bring UTC back.
    window.open(f"{CONSOLE}/overview")
    window.run("update('full')")
    labels = window.run("[...document.querySelectorAll('.times span')].map(span => [span.dataset.clock, span.textContent])")
    assert labels and all(f"{datetime.fromtimestamp(int(time) / 1000, zone):%H:%M}" == text for time, text in labels)

    window.open(f"{CONSOLE}/security/keys")
    assert {time.tzinfo for time in instants(window.text)} == {zone}
    console.look(window, "local-keys")
