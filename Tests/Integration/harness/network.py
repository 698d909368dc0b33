"""A network of the test's own: a namespace for each node, and links that lose what is sent one way.

The test itself stands in the middle and reaches all of them, as clients do that have another way in.
"""

import atexit
import itertools
import os
import random
import subprocess

from .prerequisites import needs_root, program, unpacked_command
from .wire import hosts

_numbers = itertools.count(1)


def _run(*words):
    done = subprocess.run(words, capture_output=True, text=True)
    if "Operation not permitted" in done.stderr:
        raise needs_root("configure a network namespace", f"{' '.join(words)}: {done.stderr}")
    assert done.returncode == 0, f"{' '.join(words)}: {done.stderr}"


class Network:
    def __init__(self, has_ipv6=True):
        self.has_ipv6 = has_ipv6
        if os.geteuid() != 0:
            raise needs_root("create network namespaces")
        program("ip", "iproute2")
        self.nft = unpacked_command("usr/sbin/nft", "nftables")
        # Names of interfaces have 15 characters at most.
        self.tag = f"wb{os.getpid() % 1_000_000}{next(_numbers)}"
        self.subnet = f"10.{random.randrange(64, 128)}.{random.randrange(256)}"
        #: Namespace and address of each node.
        self.places = {}
        atexit.register(self.close)
        _run("ip", "link", "add", self.tag, "type", "bridge")
        _run("ip", "address", "add", f"{self.subnet}.1/24", "dev", self.tag)
        _run("ip", "link", "set", self.tag, "up")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        for space, _ in self.places.values():
            subprocess.run(["ip", "netns", "delete", space], capture_output=True)
        subprocess.run(["ip", "link", "delete", self.tag], capture_output=True)
        for owner in self.places:
            hosts.pop(getattr(owner, "port", None), None)
        self.places = {}

    def attach(self, node):
        """Gives a node that was not started yet a namespace and an address."""
        node.wrapper, address = self.machine(node)
        self._settle(node, address)

    def machine(self, owner):
        """One more namespace: the words that run a program there, and its address."""
        number = len(self.places) + 10
        space, link, address = f"{self.tag}-{number}", f"{self.tag}v{number}", f"{self.subnet}.{number}"
        _run("ip", "netns", "add", space)
        self.places[owner] = (space, address)
        _run("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", space)
        _run("ip", "link", "set", link, "master", self.tag, "up")
        inside = ["ip", "netns", "exec", space]
        _run(*inside, "ip", "address", "add", f"{address}/24", "dev", "eth0")
        if not self.has_ipv6:
            switch = "/proc/sys/net/ipv6/conf/all/disable_ipv6"
            _run(*inside, "sh", "-c", f"[ ! -e {switch} ] || echo 1 >{switch}")
        for device in ("lo", "eth0"):
            _run(*inside, "ip", "link", "set", device, "up")
        _run(*inside, *self.nft, "add table inet cuts")
        _run(*inside, *self.nft, "add chain inet cuts out { type filter hook output priority 0; }")
        return inside, address

    def _settle(self, node, address):
        node.listen = [{"address": address, "port": node.port, "behind_proxy": True}]
        hosts[node.port] = address
        node.write_config()

    def move(self, node):
        """Gives the machine of a node that is off another address."""
        space, old = self.places[node]
        new = f"{self.subnet}.{int(old.rpartition('.')[2]) + 100}"
        inside = ["ip", "netns", "exec", space, "ip", "address"]
        # In this order: the second address of a subnet goes with the first.
        _run(*inside, "delete", f"{old}/24", "dev", "eth0")
        _run(*inside, "add", f"{new}/24", "dev", "eth0")
        self.places[node] = (space, new)
        self._settle(node, new)
        return new

    def lose(self, sender, receiver):
        """From now on, nothing that one node sends reaches the other."""
        space, _ = self.places[sender]
        _, address = self.places[receiver]
        _run("ip", "netns", "exec", space, *self.nft, f"add rule inet cuts out ip daddr {address} drop")

    def isolate(self, node):
        """Cuts a node off from all others, both ways."""
        for other in self.places:
            if other is not node:
                self.lose(node, other)
                self.lose(other, node)

    def deafen(self, node):
        """The others hear it, and it hears nobody."""
        for other in self.places:
            if other is not node:
                self.lose(other, node)

    def heal(self):
        for space, _ in self.places.values():
            _run("ip", "netns", "exec", space, *self.nft, "flush chain inet cuts out")
