"""An installation of the Helm chart, with a user who sends messages through it."""

import json
import time
from contextlib import contextmanager

from .cluster_chat import TIMEOUT_SECONDS, ChatSender
from .eventually import eventually
from .history import History, check_room, page_to_start
from .matrix import Client
from .wire import Connection, hosts

CLIENT_PORT, METRICS_PORT = 8008, 9008
PASSWORD = "a long password"


class PacedClient(Client):
    """A client that stays below the rate limit. It connects to `host`, or else to the Service."""

    def clone(self, port=None, host=None):
        client = PacedClient(CLIENT_PORT, self.user, self.token, self.device, TIMEOUT_SECONDS)
        client.connection.host = host or client.connection.host
        return client

    def send(self, room, transaction, body):
        time.sleep(0.1)
        return super().send(room, transaction, body)


class HelmRelease:
    """A release of the chart, and a user who sends messages through its Service in the background."""

    def __init__(self, kubernetes, chart):
        self.kubernetes, self.kubectl, self.chart = kubernetes, kubernetes.kubectl, chart
        self.values = {
            "serverName": "example.org",
            "config": {"partitions": {"count": 4}},
            "backup": {"target": "/var/backups/warbler", "rcloneSecret": "rclone", "existingClaim": "backup"},
        }
        self.history = History()

    def helm(self, command, check=True, **values):
        # After `kubectl scale`, the number of replicas belongs to another field manager.
        arguments = ["helm", command, "warbler", self.chart, "--values=-", "--force-conflicts"]
        return self.kubernetes.run(*arguments, stdin=json.dumps({**self.values, **values}), check=check)

    def install(self, **values):
        """Returns the notes of the chart."""
        result = self.helm("install", **values)
        assert "PodSecurity" not in result.stderr
        hosts[CLIENT_PORT] = self.kubernetes.get("service/warbler")["spec"]["clusterIP"]
        return result.stdout

    def uninstall(self):
        self.kubernetes.run("helm", "uninstall", "warbler")
        self.kubectl("wait", "pods", "--all", "--for=delete", "--timeout=90s")

    def assert_refused(self, command, message, **values):
        result = self.helm(command, check=False, **values)
        assert result.returncode != 0 and message in result.stderr, result.stdout + result.stderr

    def exec(self, *command, pod="warbler-0", **options):
        return self.kubernetes.run("kubectl", "exec", "--stdin", pod, "--", *command, **{"stdin": "", **options})

    def keys(self):
        return self.kubernetes.get("secret/warbler-keys")["data"]

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.kubernetes.get("pods")["items"]}

    def scale(self, count):
        """Stops or starts pods without a change to the list of seeds, as failures do."""
        self.kubectl("scale", "statefulset/warbler", f"--replicas={count}")

        def remaining():
            pods = self.pods()
            # A terminating pod keeps running while another one is down.
            for name in (name for name, pod in pods.items() if "deletionTimestamp" in pod["metadata"]):
                self.exec("sh", "-c", "kill 1", pod=name, check=False)
            return len(pods)

        eventually(remaining, f"{count} pods exist", 120, until=lambda found: found == count, interval=1)

    def lose_volume(self, pod):
        def uids(*names):
            return set(self.kubectl("get", *names, "--ignore-not-found", "-o", "jsonpath={..metadata.uid}").split())

        names = (f"pvc/data-{pod}", f"pod/{pod}")
        before = uids(*names)
        assert len(before) == 2, before
        # kubectl can wait forever if the StatefulSet recreates an object under the same name.
        self.kubectl("delete", *names, "--grace-period=1", "--wait=false")
        eventually(lambda: uids(*names).isdisjoint(before), f"{pod} and its volume are deleted", 180, interval=1)

    def await_pods(self, count):
        """Waits for what Kubernetes waits for before it stops another pod."""

        def readiness():
            return [
                "deletionTimestamp" not in pod["metadata"]
                and any(container["ready"] for container in pod["status"].get("containerStatuses", []))
                for pod in self.pods().values()
            ]

        eventually(readiness, f"{count} ready pods", 180, until=lambda found: found == [True] * count, interval=1)

    def await_members(self, count):
        """Waits until the cluster has exactly this many members, and all of them are up and vote."""

        def status():
            found = json.loads(self.exec("warbler", "cluster", "status", "--json", check=False).stdout or "{}")
            return found.get("nodes_up"), found.get("failure_tolerance")

        self.await_pods(count)
        wanted = (f"{count} of {count}", count // 2)
        eventually(status, f"{count} voting members", 120, until=lambda found: found == wanted, interval=1)

    def await_waiting(self, name, reason):
        """Waits until a pod is live but not ready for this reason, and checks that it has created no server."""

        def readiness():
            status = self.pods().get(name, {}).get("status", {})
            if not any(container["started"] for container in status.get("containerStatuses", [])):
                return ""
            with Connection(METRICS_PORT) as connection:
                connection.host = status["podIP"]
                assert connection.request("GET", "/livez").status == 200
                response = connection.request("GET", "/readyz")
            assert response.status == 503
            return response.body.decode()

        assert "waiting_for_seeds" in eventually(readiness, reason, 120, until=lambda body: reason in body, interval=1)
        self.exec("test", "!", "-e", "/var/lib/warbler/data/identity", pod=name)

    def start_chat(self):
        self.exec("warbler", "user", "create", "anna", stdin=PASSWORD + "\n")
        self.account = PacedClient.login(CLIENT_PORT, "anna", PASSWORD)
        self.room = self.account.create_room()
        self.sender = ChatSender(self.history, self.account, self.room, [CLIENT_PORT], "t", roams=False)
        self.sender.start()

    def check_messages(self):
        """Checks that the Service accepts messages, and that every pod has all messages that were acknowledged."""
        sends = self.history.snapshot()
        if self.sender.is_alive() or self.sender.failure:
            assert self.history.wait_for(len(sends) + 5, 60), self.sender.failure
        for pod in self.pods().values():
            with self.account.clone(host=pod["status"]["podIP"]) as client:
                check_room(page_to_start(client, self.room), sends, complete=False)


@contextmanager
def diagnostics(kubernetes):
    """Prints the state and the logs of the pods if the block fails."""
    try:
        yield
    except BaseException:
        logs = ["logs", "--selector=app.kubernetes.io/name=warbler", "--all-containers", "--prefix", "--tail=30"]
        status = ["exec", "warbler-0", "--", "warbler", "cluster", "status"]
        for arguments in (["get", "pods,pvc"], ["events", "--types=Warning"], logs, status):
            print(kubernetes.run("kubectl", *arguments, check=False).stdout)
        raise
