"""A cluster that forms by itself from a list of seed addresses."""

import secrets
import shutil
import subprocess

from .cluster import Cluster
from .eventually import eventually
from .node import binary, free_port


class SeededCluster(Cluster):
    """Configured nodes that are not started. With `is_new`, the first seed may create the cluster."""

    def __init__(self, context, names, is_new=True):
        self.context, self.has_service_manager = context, False
        self.secret = secrets.token_hex(32)
        self.nodes, self.addresses = {}, {}
        self.list_seeds(names)
        if is_new:
            self.permit_creation()

    def permit_creation(self):
        """Runs `warblerd --init` on the first seed."""
        command = [binary("warblerd"), "--config", next(iter(self.nodes.values())).config, "--init"]
        subprocess.run(command, check=True, capture_output=True)

    def list_seeds(self, names):
        """Makes these nodes the seeds in the configuration of each of them."""
        for name in names:
            if name not in self.nodes:
                self.nodes[name] = self.context.node(name, settings={"partitions": {"count": 4}})
                self.nodes[name].initialises = False
                self.addresses[name] = f"127.0.0.1:{free_port()}"
                self.write_secret(name, self.secret)
        for name in names:
            node = self.nodes[name]
            node.settings["cluster"] = {
                "seeds": [self.addresses[one] for one in names],
                "advertise_address": self.addresses[name],
                "join_secret_file": "join.secret",
            }
            # A running node may read the file at any moment.
            node.write_config("next.yaml")
            node.config = node.config.rename(node.config.with_name("warbler.yaml"))

    def write_secret(self, name, secret):
        path = self.nodes[name].config_folder / "join.secret"
        path.touch(0o600)
        path.write_text(secret + "\n")

    def start(self, names):
        for name in names:
            self.nodes[name].launch()
        for name in names:
            self.nodes[name].wait_ready()

    def wipe(self, name):
        self.nodes[name].kill()
        shutil.rmtree(self.nodes[name].data)

    def await_members(self, count):
        """Waits until the cluster has exactly this many members, and all of them are up and vote."""
        wanted = (f"{count} of {count}", (count - 1) // 2)
        return self.wait_until(lambda seen: (seen["nodes_up"], seen["failure_tolerance"]) == wanted, seconds=90)


def wait_until_not_ready(node, reason):
    """Waits until /readyz names this reason, and returns its body. Until then, the node is live and never ready."""

    def readiness():
        try:
            with node.connect() as connection:
                assert connection.request("GET", "/livez").status == 200
                response = connection.request("GET", "/readyz")
        except ConnectionRefusedError:
            return ""
        assert response.status == 503, node.log_tail()
        return response.body.decode()

    return eventually(readiness, reason, 30, until=lambda body: reason in body)
