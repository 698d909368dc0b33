"""Tests of the simulated wide-area network that the tests of regions depend on."""

import json
import subprocess
import sys

import pytest

from harness.regions import THREE_REGIONS
from harness.wan import WideAreaNetwork

_ECHO = """
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 7))
print(flush=True)
while True:
    server.sendto(*server.recvfrom(64))
"""

# Prints the round-trip time of each answered probe, in milliseconds.
_PROBE = """
import json, select, socket, sys, time
client = socket.socket(type=socket.SOCK_DGRAM)
times, count, interval = [], int(sys.argv[2]), float(sys.argv[3])
for remaining in reversed(range(count)):
    client.sendto(str(time.monotonic()).encode(), (sys.argv[1], 7))
    end = time.monotonic() + (interval if remaining else 1)
    while select.select([client], [], [], max(end - time.monotonic(), 0))[0]:
        sent = float(client.recv(64))
        times.append((time.monotonic() - sent) * 1_000)
print(json.dumps(times))
"""


class Machines:
    """Four machines in three regions, each of which echoes UDP packets."""

    def __init__(self, context):
        self.network = context.cleanup.enter_context(WideAreaNetwork(THREE_REGIONS))
        self.prefixes, self.addresses = {"client": []}, {}
        for name in ("eu1", "eu2", "us1", "asia1"):
            self.prefixes[name], self.addresses[name] = self.network.machine(name)
            self.network.place(name, name[:-1])
            echo = subprocess.Popen([*self.prefixes[name], sys.executable, "-c", _ECHO], stdout=subprocess.PIPE)
            context.cleanup.enter_context(echo)
            context.cleanup.callback(echo.kill)
            echo.stdout.readline()

    def probe(self, sender, receiver, count=20, interval=0.02):
        arguments = [self.addresses[receiver], str(count), str(interval)]
        return json.loads(subprocess.check_output([*self.prefixes[sender], sys.executable, "-c", _PROBE, *arguments]))


@pytest.mark.serial
def test_only_packets_between_regions_are_delayed(context):
    machines = Machines(context)
    for sender, receiver, expected in (
        ("eu1", "us1", 40), ("asia1", "eu2", 80), ("us1", "asia1", 150), ("eu1", "eu2", 0), ("client", "asia1", 0),
    ):  # fmt: skip
        times = machines.probe(sender, receiver)
        assert len(times) == 20 and expected <= min(times) < expected + 10, (sender, receiver, times)


@pytest.mark.serial
def test_lines_have_the_configured_jitter_and_loss(context):
    machines = Machines(context)
    machines.network.set_conditions(20, jitter_ms=100)
    # The times are between 20 and 220 ms, with a median of 120 ms.
    times = sorted(machines.probe("eu1", "us1", count=50, interval=0.1))
    assert len(times) == 50 and times[0] >= 20 and times[-5] - times[5] > 40 and 80 < times[25] < 180, times
    machines.network.set_conditions(20, loss=0.1)
    # A probe can be lost in either direction, so 810 are expected, with a standard deviation of 12.
    answered = len(machines.probe("eu1", "us1", count=1_000, interval=0.002))
    assert 740 < answered < 880
    context.note(f"{answered} of 1,000 probes answered")


def test_cut_affects_only_its_link_until_it_is_healed(context):
    machines = Machines(context)
    machines.network.cut_link("asia", "eu")
    assert not machines.probe("eu1", "asia1") and not machines.probe("asia1", "eu2")
    assert machines.probe("us1", "asia1") and machines.probe("eu1", "us1") and machines.probe("client", "asia1")
    machines.network.heal()
    assert machines.probe("eu1", "asia1")
