"""Users who chat through all nodes of a cluster, and checks of the history that each node returns afterwards."""

import threading
import time

from .history import Send, check_room, page_to_start
from .matrix import Client, Refused, now

#: The request timeout, after which a sender tries the next node.
TIMEOUT_SECONDS = 5


class ChatSender(threading.Thread):
    """A thread that sends messages to a room one at a time and retries each until it is acknowledged. If `roams` is
    true, it switches nodes for every message; otherwise it switches only when its node fails.
    """

    def __init__(self, history, account, room, ports, name, roams):
        super().__init__(daemon=True)
        self.history = history
        self.account = account
        self.room = room
        self.ports = ports
        self.name = name
        self.roams = roams
        self.is_over = threading.Event()
        self.failure = None

    def run(self):
        clients = {port: self.account.clone(port) for port in self.ports}
        number = attempt = 0
        try:
            while not self.is_over.is_set():
                number += 1
                transaction = f"{self.name}-{number}"
                send = Send(self.account.user, self.room, transaction, f"{transaction} says", now())
                self.history.begin(send)
                if self.roams:
                    attempt += 1
                first_attempt = attempt
                while send.event is None:
                    if attempt - first_attempt >= len(self.ports):
                        # All nodes have failed. A busy loop would take the CPU that they need to recover.
                        time.sleep(0.01)
                    port = self.ports[attempt % len(self.ports)]
                    try:
                        event = clients[port].send(self.room, transaction, send.body)
                        self.history.acknowledge(send, event, now())
                    except OSError:
                        # The node is down, so try the next one.
                        clients[port].close()
                        clients[port] = self.account.clone(port)
                        attempt += 1
                    except Refused as refused:
                        if refused.status < 500:
                            raise
                        attempt += 1
        except Exception as problem:  # noqa: BLE001 - re-raised when the thread is joined
            self.failure = problem
        finally:
            for client in clients.values():
                client.close()

    def end(self):
        """Waits for the last response, and raises any exception that occurred in the thread."""
        self.is_over.set()
        self.join(60)
        assert not self.is_alive(), f"{self.name} is still waiting for a response"
        if self.failure:
            raise self.failure


def start_chat(cluster, history, roams=True, ports=None):
    """Creates a room and starts one sender per node. Returns the room, the accounts and the senders."""
    ports = ports or [node.port for node in cluster.nodes.values()]
    first = Client.register(ports[0], "anna")
    room = first.create_room(preset="public_chat")
    first.connection.timeout = TIMEOUT_SECONDS
    accounts = [first]
    for number, port in enumerate(ports[1:]):
        account = Client.register(port, f"ben{number}")
        account.connection.timeout = TIMEOUT_SECONDS
        account.join(room)
        accounts.append(account)
    senders = []
    for number, account in enumerate(accounts):
        order = ports[number:] + ports[:number]
        senders.append(ChatSender(history, account, room, order, f"t{number}", roams))
        senders[-1].start()
    return room, accounts, senders


def check_everywhere(cluster, accounts, room, history):
    """Checks that all running nodes return the same history and that it has every acknowledged message."""
    histories = []
    for node in cluster.running():
        with accounts[0].clone(node.port) as client:
            events = page_to_start(client, room)
        check_room(events, history.sends)
        histories.append([event["event_id"] for event in events])
    assert all(one == histories[0] for one in histories), "two nodes return different histories"


def finish(cluster, senders, accounts, room, history):
    """Stops the senders, then checks that all nodes return the same history."""
    for sender in senders:
        sender.end()
    check_everywhere(cluster, accounts, room, history)
