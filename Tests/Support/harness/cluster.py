"""A cluster of real nodes on this machine, joined with the commands that an administrator uses."""

import json
import subprocess

from .eventually import eventually
from .node import NotReady, Release, free_port
from .wire import hosts


def has_lost_one_of_three(status):
    """Returns whether a node is down. A failure tolerance of 0 does not show that, because a slow node also causes it."""
    return status["failure_tolerance"] == 0 and sum(node["up"] for node in status["nodes"]) == 2


class Cluster:
    """A cluster that the first node creates and that the others join through `warbler cluster add`."""

    def __init__(
        self, context, count, settings=None, network=None, disk=None, first_node=None, release=Release.CURRENT
    ):
        """`network` gives each node its own network namespace, and `disk` returns each node's data directory.
        `first_node` is an optional first node that is already running. New nodes run `release`."""
        self.context = context
        self.settings = settings or {}
        self.network = network
        self.disk = disk
        self.release = release
        #: Whether nodes that exit by themselves are restarted while a test waits for the cluster status.
        self.has_service_manager = False
        self.nodes = {}
        self.nodes["a"] = first_node or self.make("a").start()
        for name in "bcdefg"[: count - 1]:
            self.add(name)
        self.wait_until(lambda seen: seen["failure_tolerance"] == (count - 1) // 2)

    def make(self, name):
        """Creates a node that does not belong to a cluster yet."""
        data = self.disk(name) if self.disk else None
        node = self.context.node(name, settings=self.settings, data=data, release=self.release)
        if self.network:
            self.network.attach(node)
        return node

    def token(self, name, member=None):
        """Returns a join token for one node. The first call also makes a member listen for peers."""
        words = ["cluster", "add", name, "--json"]
        member = member or self.running()[0]
        if len(self.nodes) == 1:
            host = hosts.get(member.port, "127.0.0.1")
            words += ["--address", f"{host}:{free_port()}"]
        return json.loads(member.cli(*words).stdout)["token"]

    @staticmethod
    def join_command(node, *more, host=None):
        """Returns the `warblerd --join` command for a node. The command reads the token from standard input."""
        # Other processes on this machine may look for a free port at the same time.
        host = f"{host or hosts.get(node.port, '127.0.0.1')}:{free_port()}"
        words = [*node.wrapper, *node.release.command("warblerd"), "--config", str(node.config)]
        return [*words, "--join", "-", "--advertise-address", host, *more]

    def join(self, node, token, *more, host=None):
        """Joins `node` to the cluster and returns the completed process."""
        return subprocess.run(
            self.join_command(node, *more, host=host),
            input=token + "\n", capture_output=True, text=True, timeout=90,
        )  # fmt: skip

    def add(self, name, member=None):
        node = self.make(name)
        done = self.join(node, self.token(name, member))
        assert done.returncode == 0, done.stdout + done.stderr
        self.nodes[name] = node.start()
        return node

    def revive(self, node, seconds=60):
        """Starts a node as a service manager does, and retries if the node exits to restart with a new identity."""
        for _ in range(4):
            try:
                return node.start(seconds)
            except NotReady as problem:
                if problem.status is None:
                    raise
        raise AssertionError(f"the node does not restart\n{node.log_tail(60)}")

    def restart_exited(self):
        """Restarts nodes that exited with an error, as a service manager does. Killed nodes stay down."""
        for node in self.nodes.values() if self.has_service_manager else ():
            if not node.is_running() and node.process.returncode > 0:
                self.revive(node)

    def running(self):
        return [node for node in self.nodes.values() if node.is_running()]

    def status(self, node=None):
        """Returns the cluster status from a running node, or None if the node has only just started."""
        node = node or self.running()[0]
        result = node.cli("cluster", "status", "--json", check=False)
        return json.loads(result.stdout) if result.returncode == 0 else None

    def wait_until(self, holds, node=None, seconds=60):
        """Polls the cluster status on `node` until it satisfies `holds`, and returns that status."""

        def status():
            self.restart_exited()
            return self.status(node)

        return eventually(status, "the cluster status changes", seconds, until=lambda seen: seen and holds(seen))

    def busiest(self):
        """Returns the leader of the partition with the longest log, which holds the room that users chat in."""
        leaders = {}
        for node in self.running():
            seen = json.loads(node.cli("status", "--json").stdout)
            for one in seen["partitions"]:
                # A deposed leader may not know yet that it was replaced.
                if one["leader"]:
                    place = (one["last_index"], one["term"])
                    leaders[place] = node
        return leaders[max(leaders)]


def admit_clients(node):
    """Removes the IP rules with which a restore or a recovery refuses all clients."""
    node.cli("access", "remove", "0.0.0.0/0", "::/0")
