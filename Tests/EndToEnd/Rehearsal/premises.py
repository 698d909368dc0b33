"""The company's machines, load balancer and storage, on a private network with the addresses of the how-to pages."""

import json
import os
import re
import secrets
import subprocess
from contextlib import contextmanager
from pathlib import Path

from harness.debian import REPOSITORY, Machine, package
from harness.gray_failures import slow_disk_library
from harness.haproxy import HAProxy
from harness.internet import enter_network_namespace
from harness.node import binary
from harness.remotes import start_minio
from harness.sites import Certificate
from harness.wire import Transport, hosts, secure_ports

#: The address of the load balancer, the storage servers and the bridge, as the nodes see them.
SERVICES = "10.0.0.10"
#: The public address of the load balancer. It is also the source address of all clients.
OFFICE = "203.0.113.1"
HTTPS = 443
CONFIG = "/etc/warbler/warbler.yaml"

_SLOW_DISK_UNIT = "[Service]\nEnvironment=LD_PRELOAD=/opt/slow-disk.so DISK_DELAY_FILE=/opt/disk-delay\n"


def documented(page, language):
    """Returns the code blocks of a page that have the given language."""
    return re.findall(rf"```{language}\n(.*?)```", (REPOSITORY / f"Specs/{page}.md").read_text(), re.DOTALL)


def _swift_runtime():
    """Returns the mounts that give a machine the Swift libraries, which only the test build needs."""
    libraries = subprocess.check_output(["ldd", binary("warblerd")], text=True)
    return {Path(path).parent: "/opt/swift" for path in re.findall(r"=> (\S+/libswiftCore.so)", libraries)}


class Server(Machine):
    """A Debian machine with the address 10.0.0.NUMBER, on which the packages are installed."""

    def __init__(self, premises, number):
        self.premises, self.name, self.address = premises, f"node-{number}", f"10.0.0.{number}"
        self._link = f"port{len(premises.context.nodes)}"
        binds = {premises.packages: "/packages", **_swift_runtime()}
        super().__init__(premises.context.scratch / f"{self.name}-{self._link}", binds=binds)
        self.root = self.directory

    def install(self, *names):
        self.boot()
        # A replacement has the hardware address of its predecessor, so that no ARP cache is stale.
        hardware = f"02:00:00:00:00:0{self.address[-1]}"
        link = f"link add {self._link} up master lan type veth peer name eth0 address {hardware} netns {self.pid}"
        subprocess.run(["ip", *link.split()], check=True)
        with self.network():
            commands = f"address add {self.address}/24 dev eth0\nlink set eth0 up\n"
            subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
        self.copy(self.premises.certificate.chain, "/usr/local/share/ca-certificates/company.crt")
        self.copy(slow_disk_library(self.premises.context), "/opt/slow-disk.so")
        files = " ".join(f"/packages/{name}_*.deb" for name in ("warbler", "warbler-cli", *names))
        self.shell(f"""
            hostname {self.name}
            update-ca-certificates
            echo /opt/swift >/etc/ld.so.conf.d/swift.conf; ldconfig
            dpkg --install {files}
            head -c 4 /dev/zero >/opt/disk-delay
            mkdir /etc/systemd/system/warbler.service.d
            cat >/etc/systemd/system/warbler.service.d/slow-disk.conf
            systemctl daemon-reload
        """, input=_SLOW_DISK_UNIT)  # fmt: skip
        return self

    def log_tail(self):
        """Returns the node's last warnings, for the report of a failed test."""
        return self.journal("--priority=warning", "--lines=30") if self.pid else "The machine is off."

    def cli(self, *words, **options):
        """Runs `warbler` as root in /root."""
        return self.run("env", "--chdir=/root", "warbler", *words, timeout=900, **options)

    def json(self, *words, **options):
        return json.loads(self.cli(*words, "--json", **options).stdout)

    def install_configuration(self, text):
        self.run("install", "-D", "-m", "640", "-g", "warbler", "/dev/stdin", CONFIG, input=text)

    @contextmanager
    def borrowing(self, file):
        """Puts a secret file of the administrator into /root for a while, and takes the changed file back."""
        copy = self.path(f"/root/{file.name}")
        if file.exists():
            copy.touch(0o600)
            copy.write_bytes(file.read_bytes())
        yield file.name
        file.write_bytes(copy.read_bytes())
        copy.unlink()


class Storage:
    """A MinIO server that the nodes reach only through a TLS proxy on `port`, as the rclone remote `name`."""

    def __init__(self, context, name, port, policy):
        self.name, self.port, self.user, self.password = name, port, None, None
        self.minio = start_minio(context, name, delay=0, bucket_options=["--with-lock"])
        self.mc = self.minio.mc
        self.mc("admin", "policy", "create", "minio", "warbler", "/dev/stdin", input=policy)

    def replace_credentials(self):
        """Creates a storage user, and returns the name of its predecessor."""
        previous, self.user, self.password = self.user, f"warbler-{secrets.token_hex(4)}", secrets.token_hex(16)
        self.mc("admin", "user", "add", "minio", self.user, self.password)
        self.mc("admin", "policy", "attach", "minio", "warbler", "--user", self.user)
        return previous

    def revoke(self, user):
        self.mc("admin", "user", "remove", "minio", user)

    def define_remote(self, server):
        server.run(
            "rclone", "config", "create", self.name, "s3", "provider=Minio", f"endpoint=https://{SERVICES}:{self.port}",
            f"access_key_id={self.user}", f"secret_access_key={self.password}",
        )  # fmt: skip


class Premises:
    """The network and its services. The test runs in that network, and reaches the load balancer on port `HTTPS`."""

    def __init__(self, context):
        self.context = context
        enter_network_namespace(context, [
            "link add lan up address 02:00:00:00:00:10 type bridge", f"address add {SERVICES}/24 dev lan",
            f"address add {OFFICE} dev lo",
        ])  # fmt: skip
        self.packages = package(context.scratch / "packages", "deb")
        self.certificate = Certificate(context.scratch, ["chat.example.org", OFFICE, SERVICES])
        os.environ["SSL_CERT_FILE"] = str(self.certificate.chain)
        hosts[HTTPS], secure_ports[HTTPS] = OFFICE, (Transport.TLS, HTTPS)

        policy, lifecycle = documented("Recover/BackUp", "json")
        self.backups = Storage(context, "offsite", 9443, policy)
        self.backups.mc("ilm", "rule", "import", "minio/backups", input=lifecycle)
        self.backups.mc("retention", "set", "--default", "compliance", "21d", "minio/backups")
        everything = {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::media*"}
        self.media = Storage(context, "s3", 9444, json.dumps({"Version": "2012-10-17", "Statement": [everything]}))
        self.media.mc("mb", "minio/media")

        pem = context.scratch / "proxy.pem"
        pem.write_text(self.certificate.chain.read_text() + self.certificate.key.read_text())
        (request_filter,) = documented("Recover/BackUp", "haproxy")
        (balancer,) = documented("Install/Network", "haproxy")
        sections = f"""{request_filter.replace(":9000", f":{self.backups.minio.port}")}
            listen media
                bind :{self.media.port} ssl crt {pem}
                server minio 127.0.0.1:{self.media.minio.port}
            {balancer}"""
        context.cleanup.enter_context(HAProxy(context.scratch, re.sub(r"/etc/haproxy/\w+\.pem", str(pem), sections)))

    def new_server(self, number, *packages):
        """Returns a new machine with the server's packages and any further `packages`."""
        self.context.nodes.append(server := self.context.cleanup.enter_context(Server(self, number)))
        return server.install(*packages)
