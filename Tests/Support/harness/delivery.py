"""The delivery of events to outgoing webhooks and application services."""

import itertools
import json

from .eventually import eventually
from .matrix import Refused

DELIVERY_SETTINGS = {"partitions": {"count": 4}, "testing": {"expiry_interval_seconds": 1}}
ATTEMPTS_METRIC = "warbler_delivery_attempts_total"


def integration_status(node, name="recorder"):
    """Returns the output of `warbler integration show`."""
    return json.loads(node.cli("integration", "show", name, "--json").stdout)


def wait_until_idle(node, name="recorder"):
    """Waits until the integration is healthy and has no backlog, and returns its status."""
    return eventually(
        lambda: integration_status(node, name), "every transaction is acknowledged",
        until=lambda seen: (seen["health"], seen.get("backlog")) == ("healthy", 0),
    )  # fmt: skip


def wait_until_failing(node):
    """Waits until the integration `recorder` reports an outage, and returns its status."""
    return eventually(
        lambda: integration_status(node), "the outage is reported", until=lambda seen: "failing_since" in seen
    )


def wait_for_delivery(receiver, body):
    """Waits until one of the last three deliveries has this body."""
    receiver.wait_until(lambda deliveries: any(one.event["content"].get("body") == body for one in deliveries[-3:]))


def send_numbered(account, ports, rooms, numbers):
    """Sends each number to one of the rooms, and repeats a request on the next node until it is acknowledged."""
    ports = itertools.cycle(ports)
    client = account.clone(next(ports))
    for number in numbers:
        while True:
            try:
                client.send(rooms[number % len(rooms)], str(number), str(number))
                break
            except (OSError, Refused) as problem:
                if isinstance(problem, Refused) and problem.status < 500:
                    raise
                client.close()
                client = account.clone(next(ports))
    client.close()
