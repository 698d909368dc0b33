"""The resources of one test or benchmark."""

import ctypes
import os
import signal
import threading
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from .node import Node
from .wire import Transport


def child_pids(parent):
    """Returns the IDs of a process's children."""
    children = set()
    for path in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if int((path / "stat").read_bytes().rpartition(b")")[2].split()[1]) == parent:
                children.add(int(path.name))
    return children


def _kill_tree(pid):
    with suppress(ProcessLookupError):
        # A stopped process starts no further children.
        os.kill(pid, signal.SIGSTOP)
        for child in child_pids(pid):
            _kill_tree(child)
        os.kill(pid, signal.SIGKILL)


def _stop_leftovers(earlier_threads, earlier_children):
    """Stops the threads and processes that a failed test leaves behind, so that they cannot disturb the next test."""
    for thread in set(threading.enumerate()) - earlier_threads:
        # Load generators retry until a node answers. This raises SystemExit in the thread.
        ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread.ident), ctypes.py_object(SystemExit))
    for pid in child_pids(os.getpid()) - earlier_children:
        _kill_tree(pid)


class Context:
    """A scratch directory, the nodes in it and notes for the report. `long` is true in the long tier."""

    def __init__(self, scratch, long, seconds):
        self.scratch = scratch
        self.long = long
        self.deadline = time.monotonic() + seconds
        self.notes = []
        self.nodes = []
        #: The transport through which clients reach the nodes that are created from now on.
        self.transport = Transport.PLAIN
        #: Closing this stack stops the nodes, and every thread and process that started after this point.
        self.cleanup = ExitStack()
        self.cleanup.callback(_stop_leftovers, set(threading.enumerate()), child_pids(os.getpid()))

    def node(self, name="node", **options):
        node = self.cleanup.enter_context(Node(self.scratch / name, **options))
        if self.transport is not Transport.PLAIN:
            node.add_tls_listener(self.transport)
        self.nodes.append(node)
        return node

    def pick(self, short, long):
        """Returns `long` in the long tier and `short` otherwise."""
        return long if self.long else short

    def note(self, text):
        """Adds a measurement to the test report."""
        self.notes.append(text)
