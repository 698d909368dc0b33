"""A private network whose machines are in regions, with delay, jitter, loss and cuts between the regions.

Packets between regions pass through `relay.py`. Packets within a region, and those of the test process, use the bridge
of `Network`. A client in the test process therefore behaves like a client next to its node.
"""

import itertools
import json
import os
import subprocess
import sys
from pathlib import Path

from .network import Network, _run
from .prerequisites import needs_root


class WideAreaNetwork(Network):
    def __init__(self, round_trip_ms):
        if not os.access("/dev/net/tun", os.W_OK):
            raise needs_root("open /dev/net/tun")
        self.relay = None
        super().__init__()
        self.relay = subprocess.Popen(
            [sys.executable, "-I", Path(__file__).with_name("relay.py")],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        )  # fmt: skip
        #: The region of each machine's owner.
        self.regions = {}
        #: The pairs of regions that cannot exchange packets.
        self.cuts = set()
        self.set_conditions(round_trip_ms)

    def close(self):
        if self.relay:
            self.relay.kill()
            self.relay.communicate()
            self.relay = None
        super().close()

    def place(self, owner, region):
        """Puts the machine that `attach` or `machine` created for `owner` into a region."""
        space, address = self.places[owner]
        device = f"{self.tag}t{address.rpartition('.')[2]}"
        self._command(device=device, address=address)
        _run("ip", "link", "set", device, "netns", space)
        # With the default length, the queue would overflow whenever the relay waits for a CPU.
        _run("ip", "-n", space, "link", "set", device, "name", "wan0", "txqueuelen", "10000", "up")
        for other, other_region in self.regions.items():
            if other_region != region:
                for sender, receiver in (owner, other), (other, owner):
                    (sender_space, source), (_, destination) = self.places[sender], self.places[receiver]
                    _run("ip", "-n", sender_space, "route", "add", destination, "dev", "wan0", "src", source)
        self.regions[owner] = region
        self._update_lines()

    def set_conditions(self, round_trip_ms, jitter_ms=0, loss=0.0):
        """Sets the properties of all lines between regions.

        `round_trip_ms` is one number, or a dictionary with a number for each pair of regions. In each direction, a
        packet is delayed by up to `jitter_ms` more, and is dropped with the probability `loss`.
        """
        self.round_trip_ms, self.jitter_ms, self.loss = round_trip_ms, jitter_ms, loss
        self._update_lines()

    def cut_link(self, region, other):
        """Drops all packets between two regions. The senders get no error, as on a real line."""
        self.cuts.add(frozenset((region, other)))
        self._update_lines()

    def heal(self):
        super().heal()
        self.cuts.clear()
        self._update_lines()

    def _round_trip_ms(self, pair):
        if not isinstance(self.round_trip_ms, dict):
            return self.round_trip_ms
        return {frozenset(regions): value for regions, value in self.round_trip_ms.items()}[pair]

    def _update_lines(self):
        lines = []
        for sender, receiver in itertools.permutations(self.regions, 2):
            pair = frozenset((self.regions[sender], self.regions[receiver]))
            if len(pair) == 2 and pair not in self.cuts:
                delay, jitter = self._round_trip_ms(pair) / 2_000, self.jitter_ms / 1_000
                lines.append([self.places[sender][1], self.places[receiver][1], delay, jitter, self.loss])
        self._command(lines=lines)

    def _command(self, **command):
        print(json.dumps(command), file=self.relay.stdin, flush=True)
        assert self.relay.stdout.readline(), f"the packet relay exited with status {self.relay.wait()}"
