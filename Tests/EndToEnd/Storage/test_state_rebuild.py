"""The log is the source of truth: responses are the same after restarts and after deleting the `state` database."""

import json
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import api_snapshot
from harness.matrix import Client
from harness.sample_data import DATA_TYPES, SampleData


@pytest.mark.timeout(90)
def test_rebuilt_state_database_returns_identical_responses(context):
    node = context.node().start()
    sample = SampleData(node)
    before = api_snapshot.capture(sample.clients, sample.rooms, DATA_TYPES)
    failed = [(key, value[0]) for key, value in before.items() if value[0] >= 500]
    assert not failed, failed[:3]
    again = api_snapshot.capture(sample.clients, sample.rooms, DATA_TYPES)
    assert not api_snapshot.differences(before, again), "two consecutive captures differ"

    node.stop()
    node.start()
    _assert_same_responses(before, sample, "after a clean restart")
    node.kill()
    node.start()
    _assert_same_responses(before, sample, "after a kill")

    node.stop()
    state = node.data / "state"
    assert any(state.iterdir()), "there is no state database to delete"
    shutil.rmtree(state)
    node.start()
    _assert_same_responses(before, sample, "rebuilt from the log")
    assert any(state.iterdir()), "no state database was created"
    # The rebuilt state store accepts writes.
    anna = sample.clients[0]
    anna.send(sample.rooms[0], "after", "after the rebuild")
    node.stop()
    sample.close()
    context.note(f"{len(before)} responses for {len(sample.clients)} users")


def _assert_same_responses(before, sample, when):
    after = api_snapshot.capture(sample.clients, sample.rooms, DATA_TYPES)
    found = api_snapshot.differences(before, after)
    assert not found, f"{len(found)} responses differ {when}:\n" + "\n".join(found[:5])


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_rebuild_command_finds_no_difference_in_intact_projections(context):
    node = context.node().start()
    sample = SampleData(node)
    before = api_snapshot.capture(sample.clients, sample.rooms, DATA_TYPES)
    compared = node.cli("rebuild", "--json", check=False)
    assert compared.returncode == 0, f"the rebuild found differences: {compared.stdout}{compared.stderr}"
    _assert_same_responses(before, sample, "after `warbler rebuild`")
    # A start also applies the first entry of each new term. The resulting rows must match too.
    node.kill()
    node.start()
    compared = node.cli("rebuild", "--json", check=False)
    assert compared.returncode == 0, f"after a kill: {compared.stdout}{compared.stderr}"
    node.stop()
    compared = node.cli("rebuild", "--json", "--config", str(node.config), check=False)
    assert compared.returncode == 0, f"stopped: {compared.stdout}{compared.stderr}"
    sample.close()


@pytest.mark.timeout(90)
def test_concurrent_rebuilds_during_key_destruction_find_no_difference(context):
    node = context.node().start()
    sample = SampleData(node)
    anna = sample.clients[0]
    rooms = [anna.create_room(name=f"room {number}") for number in range(4)]

    def rebuild(_):
        return node.cli("rebuild", "--json")

    for room in rooms:
        # The checks share a directory, so they must take turns.
        with ThreadPoolExecutor() as pool:
            running = [pool.submit(rebuild, number) for number in range(3)]
            node.cli("keys", "shred-room", room, "--yes")
        assert [json.loads(one.result().stdout)["differences"] for one in running] == [[], [], []]
    node.kill()
    # The next start removes the files that a killed rebuild left behind.
    leftover = node.data / "rebuild-1"
    leftover.mkdir()
    (leftover / "000001.sst").write_bytes(b"x")
    node.start()
    assert not list(node.data.glob("rebuild-*")), list(node.data.iterdir())
    node.stop()
    sample.close()


def _audit_log(node):
    words = ("log", "inspect", "audit", "--count", "1000", "--config", str(node.config), "--json")
    return json.loads(node.cli(*words).stdout)["entries"]


@pytest.mark.timeout(60)
def test_rebuild_command_reports_the_first_row_that_differs_from_the_log(context):
    node = context.node(settings={"partitions": {"count": 4}}).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    node.stop()
    # Two nodes diverge from the same data. Then one receives the other's state store.
    other = context.node("other", settings=node.settings, config=node.config_folder)
    shutil.rmtree(other.data)
    shutil.copytree(node.data, other.data)
    recorded = []
    for each, words in ((other, ("uno", "due")), (node, ("one", "two", "three"))):
        each.write_config()
        each.start()
        with anna.clone(each.port) as client:
            for word in words:
                client.send(room, word, word)
        # No log may be shorter than the other node's applied state. Reading the audit log appends to it.
        while len(_audit_log(each)) < len(recorded):
            each.cli("audit", "list")
        each.stop()
        recorded = _audit_log(each)
    node.write_config()
    shutil.rmtree(node.data / "state")
    shutil.copytree(other.data / "state", node.data / "state")
    words = ("rebuild", "--config", str(node.config))
    done = node.cli(*words, "--json", check=False)
    assert done.returncode == 2, f"{done.returncode}\n{done.stdout}{done.stderr}"
    result = json.loads(done.stdout)
    first = result["first_difference"]
    assert result["equal"] is False and first == result["differences"][0], result
    tables = {row["table"] for row in result["differences"]}
    assert {"timeline", "eventByID"} <= tables, tables
    assert first["key"] and first["problem"] and first["partition"], first
    assert f"table {first['table']}, partition {first['partition']}, key {first['key']}" in done.stderr, done.stderr
    # Progress is shown both on a terminal and in a pipe.
    done = node.cli(*words, check=False)
    assert done.returncode == 2 and "replaying" in done.stderr, done.stderr
    anna.close()
