"""A program that forwards IP packets between TUN devices, with the delay, jitter and loss of long-distance lines.

It replaces `tc netem`, which many kernels for virtual machines lack. `wan.py` starts it and sends one JSON command per
line. The relay prints an empty line after each command, and exits at the end of its input.

    {"device": NAME, "address": ADDRESS}
        Creates the TUN device that receives the packets for an IPv4 address.
    {"lines": [[SOURCE, DESTINATION, DELAY_SECONDS, JITTER_SECONDS, LOSS], ...]}
        Replaces all lines. A line has one direction. Packets for which no line exists are dropped.
"""

import fcntl
import heapq
import itertools
import json
import os
import random
import select
import socket
import struct
import sys
import time
from contextlib import suppress

# From <linux/if_tun.h>.
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000


class Relay:
    def __init__(self):
        #: The file descriptor of each address's device.
        self.devices = {}
        #: Delay, jitter and loss, by the source and destination addresses as they appear in an IPv4 header.
        self.lines = {}
        #: The arrival time of the latest packet on each line.
        self.last_arrivals = {}
        #: A heap of (arrival time, sequence number, packet).
        self.in_flight = []
        self.sequence = itertools.count()

    def execute(self, command):
        if "device" in command:
            device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
            fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", command["device"].encode(), IFF_TUN | IFF_NO_PI))
            self.devices[socket.inet_aton(command["address"])] = device
        else:
            self.lines = {
                socket.inet_aton(source) + socket.inet_aton(destination): conditions
                for source, destination, *conditions in command["lines"]
            }

    def receive(self, device):
        with suppress(BlockingIOError):
            # The limit keeps a bulk transfer from delaying the other devices.
            for _ in range(64):
                packet = os.read(device, 2048)
                line = packet[12:20]
                if line not in self.lines:
                    continue
                delay, jitter, loss = self.lines[line]
                if random.random() < loss:
                    continue
                # Jitter comes from queues, which keep the order. TCP would treat reordering as loss.
                arrival = max(time.monotonic() + delay + random.uniform(0, jitter), self.last_arrivals.get(line, 0))
                self.last_arrivals[line] = arrival
                heapq.heappush(self.in_flight, (arrival, next(self.sequence), packet))

    def deliver(self):
        """Delivers the packets that are due. Returns the seconds until the next one is due, or None."""
        while self.in_flight:
            remaining = self.in_flight[0][0] - time.monotonic()
            if remaining > 0:
                return remaining
            _, _, packet = heapq.heappop(self.in_flight)
            # A device that is not up yet rejects packets.
            with suppress(OSError):
                os.write(self.devices[packet[16:20]], packet)
        return None

    def run(self):
        while True:
            for source in select.select([sys.stdin, *self.devices.values()], [], [], self.deliver())[0]:
                if source is not sys.stdin:
                    self.receive(source)
                elif command := sys.stdin.readline():
                    self.execute(json.loads(command))
                    print(flush=True)
                else:
                    return


if __name__ == "__main__":
    Relay().run()
