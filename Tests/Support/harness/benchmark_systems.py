"""The systems that `capacity` and `sends` compare. Every trial starts a new instance."""

import os
import shutil
import subprocess
import tempfile
import time
from collections import Counter
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

from .benchmark_report import cpu
from .checkout import ROOT
from .cluster import Cluster
from .context import Context
from .eventually import eventually
from .node import free_port
from .wire import Transport

SYNAPSE = "synapse"
_NODE_COUNTS = {"one": 1, "three": 3}
#: The files of a node that a later instance needs.
_DATA, _KEY = "data", "config/root.key"
#: A node that uses at most this share of a core has finished its background work.
_IDLE_CORES = 0.15


@dataclass
class Instance:
    """A running system. `nodes` is empty for Synapse, and `pids` is separated by commas."""

    context: Context
    nodes: list
    urls: list
    pids: str

    def await_idle(self, seconds=120):
        """Waits until compactions and indexing have ended, but at most for `seconds`."""
        for _ in range(2 * seconds):
            before = [cpu(node) for node in self.nodes]
            time.sleep(0.5)
            if all(cpu(node) - earlier <= _IDLE_CORES / 2 for node, earlier in zip(self.nodes, before)):
                return

    def save(self, directory):
        """Stops the nodes, and copies their data into `directory` for `System.running`."""
        self.await_idle()
        for node in self.nodes:
            node.stop(300)
        for node in self.nodes:
            _copy_node(node.root, directory / node.root.name)


@dataclass(frozen=True)
class System:
    """A kind of server. `baseline` is the directory of another build of Warbler."""

    kind: str
    baseline: Path | None = None

    def __str__(self):
        return f"{self.kind} (baseline)" if self.baseline else self.kind

    @property
    def is_reference(self):
        """Whether the system runs only for comparison, so that no target applies to it."""
        return self.kind == SYNAPSE or self.baseline is not None

    def references(self, systems):
        """Returns those of `systems` with which this system is compared."""
        if self.is_reference:
            return []
        return [other for other in systems if other.is_reference and other.kind in (self.kind, SYNAPSE)]

    @contextmanager
    def running(self, settings, transport=Transport.PLAIN, saved=None):
        """Yields a new `Instance`, with a copy of the data in `saved` if given. The arguments apply only to Warbler."""
        programs = {"WARBLER_BIN": str(self.baseline.resolve())} if self.baseline else {}
        with tempfile.TemporaryDirectory(prefix="warbler-benchmark-") as scratch, patch.dict(os.environ, programs):
            context = Context(Path(scratch), True, 0)
            context.transport = transport
            with context.cleanup:
                if self.kind == SYNAPSE:
                    yield _start_synapse(context)
                else:
                    yield _start_warbler(context, _NODE_COUNTS[self.kind], settings, saved)


def parse_systems(parser):
    """Adds the arguments that select systems. Returns the options, and the systems in the order of their trials."""
    parser.add_argument("kinds", nargs="*", default=["one"])
    parser.add_argument("--baseline", type=Path)
    options, systems = parser.parse_args(), []
    for kind in options.kinds:
        if kind not in (*_NODE_COUNTS, SYNAPSE):
            parser.error(f"unknown system {kind}: choose from one, three and synapse")
        if options.baseline and kind != SYNAPSE:
            systems.append(System(kind, options.baseline))
        systems.append(System(kind))
    return options, systems


def cost_counters(nodes):
    """Returns the counters of syncs, stores and the log by name and labels, summed over the nodes."""
    totals = Counter()
    for node in nodes:
        for line in node.metrics_text().splitlines():
            sample, _, value = line.rpartition(" ")
            if sample.startswith(("warbler_sync_", "warbler_store_", "warbler_log_")) and "_total" in sample:
                totals[sample] += float(value)
    return totals


def _copy_node(source, target):
    shutil.copytree(source / _DATA, target / _DATA)
    (target / _KEY).parent.mkdir(mode=0o700)
    shutil.copy(source / _KEY, target / _KEY)


def _restart_nodes(context, settings, saved):
    for data in sorted(saved.glob(f"*/{_DATA}")):
        _copy_node(data.parent, context.scratch / data.parent.name)
        context.node(data.parent.name, settings=settings).launch()
    for node in context.nodes:
        node.wait_ready(300)
    return context.nodes


def _start_warbler(context, count, settings, saved):
    # By default, the leaders would spread two minutes later, in the middle of a measurement.
    settings = settings | ({"testing": {"balance_seconds": 2}} if count > 1 else {})
    nodes = _restart_nodes(context, settings, saved) if saved else Cluster(context, count, settings).running()
    eventually(
        lambda: [node.metric("warbler_partition_is_leader") for node in nodes],
        "the leaders are spread",
        180,
        until=lambda led: min(led) >= 0.85 * max(led),
    )
    scheme = "http" if context.transport is Transport.PLAIN else "https"
    urls = [f"{scheme}://127.0.0.1:{node.listen[-1]['port']}" for node in nodes]
    return Instance(context, nodes, urls, ",".join(str(node.pid) for node in nodes))


def _start_synapse(context):
    def control(command, **settings):
        script = [ROOT / "Tests/Benchmarks/peers/synapse.sh", command, context.scratch / "synapse"]
        return subprocess.check_output(script, env=os.environ | settings, text=True).strip()

    # PostgreSQL runs as its own user.
    context.scratch.chmod(0o755)
    control("setup", DB="postgres", PORT=str(free_port()), PGPORT=str(free_port()))
    context.cleanup.callback(control, "stop")
    control("start")
    return Instance(context, [], [control("url")], control("pids"))
