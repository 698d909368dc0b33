"""A reader of standard error that has stopped, as a stalled journal does, blocks no node."""

import fcntl
import os
from contextlib import suppress

import pytest

from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client, Refused


def _restart_with_a_full_pipe(context, node):
    pipe = context.scratch / "stderr"
    os.mkfifo(pipe)
    descriptor = os.open(pipe, os.O_RDWR | os.O_NONBLOCK)
    context.cleanup.callback(os.close, descriptor)
    fcntl.fcntl(descriptor, fcntl.F_SETPIPE_SZ, 1 << 16)
    node.stop()
    log, node.log = node.log, pipe
    node.launch()
    node.log = log
    node.wait_ready()
    with suppress(BlockingIOError):
        while True:
            os.write(descriptor, b"\n")
    return descriptor


def _mistype_password(node):
    with pytest.raises(Refused, match="403"):
        Client.login(node.port, "anna", "a wrong password")


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_sends_continue_with_a_stalled_log_reader_on_one_node_and_another_node_killed(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    room = anna.create_room()
    pipe = _restart_with_a_full_pipe(context, b)
    cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
    _mistype_password(b)
    c.kill()
    for node in (a, b):
        with anna.clone(node.port) as client:
            client.send(room, f"through-{node.port}", "still here")

    def read():
        with suppress(BlockingIOError):
            return os.read(pipe, 1 << 20)
        return b""

    eventually(read, "the queued lines are written", until=lambda data: b"login failed" in data)


def test_node_with_a_stalled_log_reader_stops(context):
    node = context.node(settings=FEW).start()
    _restart_with_a_full_pipe(context, node)
    _mistype_password(node)
    node.stop()
