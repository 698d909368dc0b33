"""Several real nodes on this machine, joined as people join them."""

import json
import subprocess

from .eventually import eventually
from .node import NotReady, binary, free_port
from .wire import hosts


class Cluster:
    """The first node founds it; the others are let in by `warbler cluster add`."""

    def __init__(self, context, count, settings=None, network=None, disk=None, founder=None):
        """`network` gives each node a place of its own, `disk` a folder for its data; `founder` runs."""
        self.context = context
        self.settings = settings or {}
        self.network = network
        self.disk = disk
        #: Whether nodes that end by themselves are started again while anybody waits for something.
        self.has_service_manager = False
        self.nodes = {}
        self.nodes["a"] = founder or self.make("a").start()
        for name in "bcdefg"[: count - 1]:
            self.add(name)
        self.wait_until(lambda seen: seen["failure_tolerance"] == (count - 1) // 2)

    def make(self, name):
        """A node that belongs to no cluster yet."""
        data = self.disk(name) if self.disk else None
        node = self.context.node(name, settings=self.settings, data=data)
        if self.network:
            self.network.attach(node)
        return node

    def token(self, name, member=None):
        """What lets one machine in. The first time, this makes a member listen for others."""
        words = ["cluster", "add", name, "--json"]
        member = member or self.running()[0]
        if len(self.nodes) == 1:
            host = hosts.get(member.port, "127.0.0.1")
            words += ["--address", f"{host}:{free_port()}"]
        return json.loads(member.cli(*words).stdout)["token"]

    @staticmethod
    def join_words(node, *more, host=None):
        """`warblerd --join` on a node's folders, which reads the token."""
        # Others on this machine may look for a free port at the same moment.
        host = f"{host or hosts.get(node.port, '127.0.0.1')}:{free_port()}"
        words = [*node.wrapper, binary("warblerd"), "--config", str(node.config)]
        return [*words, "--join", "-", "--advertise-address", host, *more]

    def join(self, node, token, *more, host=None):
        """Has a machine let in; the finished process."""
        return subprocess.run(
            self.join_words(node, *more, host=host),
            input=token + "\n", capture_output=True, text=True, timeout=90,
        )  # fmt: skip

    def add(self, name, member=None):
        node = self.make(name)
        done = self.join(node, self.token(name, member))
        assert done.returncode == 0, done.stdout + done.stderr
        self.nodes[name] = node.start()
        return node

    def revive(self, node, seconds=60):
        """Starts a node as a service manager does: once more where it ends to come back as another."""
        for _ in range(4):
            try:
                return node.start(seconds)
            except NotReady as problem:
                if problem.status is None:
                    raise
        raise AssertionError(f"the node does not come back\n{node.log_tail(60)}")

    def attend(self):
        """Does what a service manager does: a node that a test killed stays down."""
        for node in self.nodes.values() if self.has_service_manager else ():
            if not node.is_running() and node.process.returncode > 0:
                self.revive(node)

    def running(self):
        return [node for node in self.nodes.values() if node.is_running()]

    def status(self, node=None):
        """The cluster as a running node sees it; None where it has only just started."""
        node = node or self.running()[0]
        answer = node.cli("cluster", "status", "--json", check=False)
        return json.loads(answer.stdout) if answer.returncode == 0 else None

    def wait_until(self, holds, node=None, seconds=60):
        """Polls the cluster status on `node` until it satisfies `holds`, and returns that status."""

        def status():
            self.attend()
            return self.status(node)

        return eventually(status, "the cluster status changes", seconds, until=lambda seen: seen and holds(seen))

    def busiest(self):
        """The node that leads where most was recorded: the partition of the room that people talk in."""
        leaders = {}
        for node in self.running():
            seen = json.loads(node.cli("status", "--json").stdout)
            for one in seen["partitions"]:
                # Who has lost the lead may not know yet.
                if one["leader"]:
                    place = (one["last_index"], one["term"])
                    leaders[place] = node
        return leaders[max(leaders)]
