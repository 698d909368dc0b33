"""Clusters whose nodes are in several regions, on loopback or on a simulated wide-area network."""

import string
from collections import Counter

from .admin_commands import cli_json
from .cluster import Cluster
from .eventually import eventually
from .wan import WideAreaNetwork

#: Round-trip times between three regions, in milliseconds.
THREE_REGIONS = {("eu", "us"): 40, ("eu", "asia"): 80, ("us", "asia"): 150}


class LabelledCluster(Cluster):
    """A cluster on loopback whose nodes have these regions, in the order of their IDs."""

    def __init__(self, context, regions, settings=None, **options):
        self.regions = dict(zip("abcdefg", regions))
        super().__init__(context, len(regions), {"partitions": {"count": 6}, **(settings or {})}, **options)
        self.await_regions(regions)

    def make(self, name):
        settings = {**self.settings, "cluster": {"region": self.regions[name]}}
        return self.context.node(name, settings=settings, release=self.release)

    def await_regions(self, regions):
        return self.wait_until(lambda status: [one.get("region") for one in status["nodes"]] == regions)

    def place(self, home, goal):
        """Sets the placement policy, and waits until every node reports that the voters and the leaders match it."""
        self.nodes["a"].cli("cluster", "placement", "--home-region", home, "--survive", goal)
        placed = {"goal_met": True, "misplaced_leaders": 0}
        for node in self.running():
            self.wait_until(lambda status: placed.items() <= status.get("placement", {}).items(), node, 120)


def account_region(node, name):
    """Returns the region that leads the partition of an account."""
    return cli_json(node, "user", "show", name).get("region")


class RegionalCluster(Cluster):
    """A cluster of labelled nodes. The second node of the region `eu` is named `eu2` and is in the zone `eu-2`."""

    def __init__(self, context, node_counts, round_trip_ms, settings=None):
        """`node_counts` is the number of nodes in each region. A node of the first region creates the cluster.
        `round_trip_ms` is one number, or a dictionary like `THREE_REGIONS`."""
        self.context = context
        self.settings = {"partitions": {"count": 8}, **(settings or {})}
        self.network = context.cleanup.enter_context(WideAreaNetwork(round_trip_ms))
        first, *others = (f"{region}{n + 1}" for region, count in node_counts.items() for n in range(count))
        super().__init__(context, 1, self.settings, self.network, first_node=self.make(first).start())
        self.nodes = {first: self.nodes["a"]}
        for name in others:
            self.add(name)
        self.wait_until(lambda status: all("region" in node for node in status["nodes"]))

    def make(self, name):
        region = name.rstrip(string.digits)
        labels = {"region": region, "zone": f"{region}-{name.removeprefix(region)}"}
        settings = {**self.settings, "cluster": {**self.settings.get("cluster", {}), **labels}}
        node = self.context.node(name, settings=settings)
        self.network.attach(node)
        self.network.place(node, region)
        return node

    def region_of(self, node):
        return self.network.regions[node]

    def in_region(self, region):
        return [node for node in self.nodes.values() if self.region_of(node) == region]

    def node_id(self, node):
        """Returns the node's ID as text, which commands accept in place of its name."""
        zone = node.settings["cluster"]["zone"]
        return next(str(one["id"]) for one in self.status()["nodes"] if one.get("zone") == zone)

    # Placement

    def set_policy(self, home_region, goal):
        """Sets the placement policy, and waits until the voters and the leaders match it."""
        self.running()[0].cli("cluster", "placement", "--home-region", home_region, "--survive", goal)
        return self.wait_placed()

    def wait_placed(self, node=None, seconds=120):
        """Waits until `node`, or else every running node, reports that the goal is met, and until the leaders are in
        their regions. Returns the last cluster status."""
        for one in [node] if node else self.running():
            status = self.wait_until(lambda status: status.get("placement", {}).get("goal_met"), one, seconds)
        home, goal = status["placement"]["home_region"], status["placement"]["survive"]
        count = self.settings["partitions"]["count"]
        reserved = {str(number) for number in range(count - count // 2 + 1, count + 1)}
        # Each other region that can have its own rooms leads one block of the reserved partitions.
        sizes = Counter(map(self.region_of, self.nodes.values()))
        blocks = {
            region: max(1, len(reserved) // 8)
            for region, size in sizes.items() if region != home and (goal == "region" or size >= 3)
        }  # fmt: skip

        def are_placed(leaders):
            away = {partition: region for partition, region in leaders.items() if region != home}
            return away.keys() <= reserved and Counter(away.values()) == blocks

        eventually(self.leader_regions, "the leaders are in their regions", seconds, until=are_placed, interval=0.5)
        return status

    def partition_of(self, room):
        """Returns the partition of a room, as defined in Specs/Formats/Keyspace.md."""
        value = 0xCBF2_9CE4_8422_2325
        for byte in room.encode():
            value = (value ^ byte) * 0x100_0000_01B3 % 2**64
        return str((value ^ value >> 32) % self.settings["partitions"]["count"] + 1)

    def terms(self, node):
        """Returns the Raft term of each partition."""
        return {one["partition"]: one["term"] for one in node.status()["partitions"]}

    def leaders(self, nodes=None):
        """Returns the leader of each partition that one of `nodes` (default: all running nodes) leads."""
        claims = [
            (one["term"], one["partition"], node)
            for node in nodes or self.running() for one in node.status()["partitions"] if one["leader"]
        ]  # fmt: skip
        # A deposed leader may not know yet that it was replaced, so the highest term wins.
        return {partition: node for _, partition, node in sorted(claims, key=lambda claim: claim[0])}

    def leader_regions(self):
        """Waits until every partition has a leader, and returns the region of each partition's leader."""
        partitions = self.terms(self.running()[0]).keys()
        leaders = eventually(self.leaders, "every partition has a leader", until=lambda seen: seen.keys() == partitions)
        return {partition: self.region_of(node) for partition, node in leaders.items()}

    # Faults

    def cut(self, region):
        """Drops all packets between a region and the other regions. Clients still reach every node."""
        for other in set(self.network.regions.values()) - {region}:
            self.cut_link(region, other)

    def cut_link(self, region, other):
        self.network.cut_link(region, other)

    def heal(self):
        self.network.heal()

    def destroy(self, region):
        """Kills the nodes of a region and removes them from `nodes`."""
        for node in self.in_region(region):
            node.close()
        self.nodes = {name: node for name, node in self.nodes.items() if self.region_of(node) != region}
