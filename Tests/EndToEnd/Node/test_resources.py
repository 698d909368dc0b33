"""The thread pools and the cache budget follow the resources that the node may use."""

import json
import os
from pathlib import Path

import pytest

from harness.eventually import eventually


def _limits(node):
    lines = [json.loads(line) for line in node.log_text().splitlines()]
    return [line for line in lines if line["message"] == "resource limits"][-1]


def _thread_names(node):
    return [path.read_text().strip() for path in Path(f"/proc/{node.pid}/task").glob("*/comm")]


@pytest.mark.ci
def test_sizes_follow_the_cpu_affinity_unless_they_are_configured(context):
    node = context.node(settings={"logging": {"format": "json"}})
    node.wrapper = ["taskset", "--cpu-list", str(min(os.sched_getaffinity(0))), *node.wrapper]
    limits = _limits(node.start())
    assert int(limits["cores"]) == 1
    assert int(limits["cache_budget_bytes"]) == min(int(limits["memory_bytes"]) // 8 * 3, 1 << 30)
    node.stop()

    node.settings.setdefault("server", {})["cores"] = 12
    node.settings.setdefault("storage", {})["cache_budget_bytes"] = "100 MiB"
    node.write_config()
    limits = _limits(node.start())
    assert (int(limits["event_loops"]), int(limits["cache_budget_bytes"])) == (6, 100 << 20)
    eventually(lambda: _thread_names(node).count("wbl-request") == 12, "the node has a request thread for each core")
    node.stop()
