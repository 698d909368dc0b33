"""The container image and the Compose files, as Specs/Install/Containers.md uses them."""

import json
import re
import shlex
import shutil
import subprocess
import textwrap

import pytest

from harness import media
from harness.browser import Browser
from harness.container import Podman, Project
from harness.debian import REPOSITORY
from harness.eventually import eventually
from harness.matrix import Client
from harness.prerequisites import not_installed, program, unpacked_file
from harness.refusals import refusal
from harness.wire import Connection, is_listening

# The first test may have to build the image.
pytestmark = pytest.mark.timeout(900)

PORT = 8008
PASSWORD = "a long password"
NODES = ("node-1", "node-2", "node-3")
SECRETS = "/etc/warbler/secrets"


@pytest.fixture(scope="module")
def podman(module_context, image):
    with Podman(module_context.scratch) as podman:
        podman("load", "--input", image.archive)
        yield podman


@pytest.fixture
def single(context, podman):
    with Project(podman, context.scratch, "Single") as project, podman.network():
        yield project


@pytest.fixture
def cluster(context, podman):
    with Project(podman, context.scratch, "Cluster") as project, podman.network():
        yield project


def _up(project, *services):
    project("up", "-d")
    for service in services:
        eventually(lambda: project.is_healthy(service), f"{service} is healthy", 120, interval=1)


def _warbler(project, service, *arguments, **options):
    return json.loads(project.exec(service, "warbler", *arguments, "--json", **options).stdout)


def _user_with_room(project, service):
    _warbler(project, service, "user", "create", "ben", input=PASSWORD + "\n")
    ben = Client.login(PORT, "ben", PASSWORD)
    return ben, ben.create_room()


def _messages(client, room):
    with client.clone() as connection:
        events = connection.get(client.room_path(room, "messages?dir=f&limit=100"))["chunk"]
    return [event["content"]["body"] for event in events if event["type"] == "m.room.message"]


def _secrets(project, service):
    return project.exec(service, "sh", "-c", f"sha256sum {SECRETS}/*").stdout


def _check_first_owner(project, service):
    link = _warbler(project, service, "user", "invite", "anna", "--role", "owner")["link"]
    assert link.startswith(f"http://localhost:{PORT}/")
    browser = Browser([PORT])
    assert browser.open(link).status == 200
    assert browser.fill(password=PASSWORD).status in (200, 303)
    assert _warbler(project, service, "user", "show", "anna")["role"] == "owner"


def _check_thumbnail(client):
    place = media.upload(client, media.png(640, 480), "image/png")
    assert media.png_size(media.thumbnail(client, place, 320, 240)[0]) == (320, 240)


def _check_forwarded_address(project, service):
    """Logs in as through a reverse proxy on the host, whose client has added a forged address."""
    login = {"type": "m.login.password", "identifier": {"type": "m.id.user", "user": "ben"}, "password": PASSWORD}
    with Connection(PORT) as connection:
        header = "X-Forwarded-For: 198.51.100.1, 203.0.113.7"
        assert connection.request("POST", "/_matrix/client/v3/login", login, headers=[header]).status == 200
        assert connection.request("GET", "/metrics", headers=["X-Forwarded-For: 127.0.0.1"]).status == 404
    audit_log = eventually(
        lambda: project.exec(service, "warbler", "audit", "list", "--json").stdout,
        "the audit log has the client's address",
        until=lambda text: "203.0.113.7" in text,
    )
    assert "198.51.100.1" not in audit_log


def _serve_webdav(context):
    target = context.scratch / "target"
    target.mkdir()
    command = [program("rclone"), "serve", "webdav", "--config=", "--addr=0.0.0.0:8080", target]
    server = context.cleanup.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
    context.cleanup.callback(server.kill)
    eventually(lambda: is_listening(8080), "the WebDAV server listens")


def _back_up(context, project, service, host):
    """Backs up to a WebDAV server at the address `host`, and returns the text of the recovery file."""
    _serve_webdav(context)
    project.exec(service, "rclone", "config", "create", "offsite", "webdav", f"url=http://{host}:8080")
    recovery = ("--recovery-file", "/tmp/recovery.txt")
    project.exec(service, "warbler", "backup", "start", "offsite:warbler", *recovery)
    eventually(
        lambda: project.exec(service, "warbler", "backup", "status", check=False),
        "the backup is healthy",
        120,
        until=lambda result: result.returncode == 0,
        interval=1,
    )
    project.exec(service, "warbler", "backup", "drill", *recovery, "--work-dir", "/var/lib/warbler")
    return project.exec(service, "cat", "/tmp/recovery.txt").stdout


def _move_file_to_store(project, client, data):
    """Adds a media store on the remote of `_back_up`, and returns the place of a file that no node has any more."""
    place = media.upload(client, data)
    project.exec("node-1", "warbler", "media", "store", "add", "offsite:media", "--cache", "1MiB")
    for node in NODES:
        eventually(
            lambda: project.exec(node, "du", "-sb", "/var/lib/warbler/data/media").stdout,
            f"{node} has evicted the file", 120, until=lambda text: int(text.split()[0]) < len(data), interval=1,
        )  # fmt: skip
    return place


def test_new_server_needs_a_backup_target_and_is_unhealthy_until_the_backup_has_started(context, single):
    settings, name = single.directory / ".env", "WARBLER_SERVER__NAME=example.org\n"
    settings.write_text(name)
    for _ in range(2):
        refused = single("run", "--rm", "-T", "warbler", check=False)
        assert refused.returncode == 78 and "WARBLER_BACKUP=none" in refused.stderr, refused

    settings.write_text(name + "WARBLER_BACKUP=offsite:warbler\n")
    single("up", "-d")
    eventually(
        lambda: "The server has no backup" in single.podman("logs", single.container("warbler")).stderr,
        "the log reports the missing remote", 60, interval=1,
    )  # fmt: skip
    assert not single.is_healthy("warbler")
    _serve_webdav(context)
    remote = ("offsite", "webdav", "url=http://172.30.91.1:8080")
    single.exec("warbler", "rclone", f"--config={SECRETS}/rclone.conf", "config", "create", *remote)
    _up(single, "warbler")
    assert "offsite:warbler" in single.exec("warbler", "cat", f"{SECRETS}/warbler-recovery.txt").stdout
    single.exec("warbler", "rm", f"{SECRETS}/warbler-recovery.txt", f"{SECRETS}/rclone.conf")

    # An existing server starts with the variable and without it.
    for text in (settings.read_text(), name):
        single("down")
        settings.write_text(text)
        _up(single, "warbler")
        assert "offsite:warbler" in single.exec("warbler", "warbler", "backup", "status", check=False).stdout


def test_one_node_needs_only_a_server_name_and_survives_down_and_a_restore(context, single):
    _up(single, "warbler")
    status = single.exec("warbler", "cat", "/proc/1/status", "/proc/1/mounts").stdout
    assert "Uid:\t991\t" in status and "CapBnd:\t0000000000000000" in status and "NoNewPrivs:\t1" in status
    assert re.search(r"^\S+ / \S+ ro,", status, re.M), status
    assert "warbler backup start" in single.exec("warbler", "warbler", "guide", "BackUp").stdout
    _check_first_owner(single, "warbler")
    ben, room = _user_with_room(single, "warbler")
    ben.send(room, "1", "first")
    _check_thumbnail(ben)
    _check_forwarded_address(single, "warbler")
    secrets = _secrets(single, "warbler")

    single("stop")
    assert single.podman("wait", single.container("warbler")).stdout.strip() == "0"
    single("down")
    with (single.directory / ".env").open("a") as settings:
        settings.write("WARBLER_SERVER__PUBLIC_BASE_URL=https://chat.example.org\n")
        settings.write("WARBLER_MEDIA__MAX_UPLOAD_BYTES=5000000\n")
    _up(single, "warbler")
    ben = ben.clone()
    assert _messages(ben, room) == ["first"] and _secrets(single, "warbler") == secrets
    assert ben.get("/.well-known/matrix/client")["m.homeserver"]["base_url"] == "https://chat.example.org"
    assert ben.get("/_matrix/client/v1/media/config")["m.upload.size"] == 5_000_000

    recovery_file = _back_up(context, single, "warbler", "172.30.91.1")
    single("down", "--volumes")
    restore = "cat > /tmp/recovery.txt && warbler-compose --restore /tmp/recovery.txt"
    single("run", "--rm", "-T", "--entrypoint", "sh", "warbler", "-c", restore, input=recovery_file)
    _up(single, "warbler")
    assert refusal(Client.login, PORT, "ben", PASSWORD).status == 403
    single.exec("warbler", "warbler", "access", "remove", "0.0.0.0/0", "::/0")
    assert _messages(Client.login(PORT, "ben", PASSWORD), room) == ["first"]


@pytest.mark.parametrize("volume, error", [("data", "E-NODE-EMPTY"), ("secrets", "root.key is missing")])
def test_one_node_refuses_to_start_after_losing_a_volume(single, volume, error):
    _up(single, "warbler")
    root_key = single.exec("warbler", "cat", f"{SECRETS}/root.key").stdout
    single("down")
    single.podman("volume", "rm", f"warbler_{volume}")
    # The first attempt must leave nothing behind that lets the second one succeed.
    for _ in range(2):
        result = single("run", "--rm", "-T", "warbler", check=False)
        assert result.returncode == 78 and error in result.stderr, result
    if volume == "secrets":
        put_back = f"umask 077 && cat > {SECRETS}/root.key"
        single("run", "--rm", "-T", "--entrypoint", "sh", "warbler", "-c", put_back, input=root_key)
        _up(single, "warbler")


def test_three_nodes_need_only_a_server_name_and_survive_failures(context, cluster):
    def wait_for_redundancy():
        eventually(
            lambda: cluster.exec("node-2", "warbler", "cluster", "status", check=False).stdout,
            "the cluster tolerates one failure",
            120,
            until=lambda text: re.search(r"nodes up +3 of 3\n", text) and re.search(r"failure tolerance +1\n", text),
            interval=1,
        )

    def has_left_rotation(node):
        log = cluster.podman("logs", cluster.container("balancer")).stderr
        return " is DOWN" in [line for line in log.splitlines() if f"nodes/{node} " in line][-1]

    _up(cluster, *NODES, "balancer")
    wait_for_redundancy()
    _check_first_owner(cluster, "node-1")
    ben, room = _user_with_room(cluster, "node-1")
    ben.send(room, "0", "first")
    _check_thumbnail(ben)
    _check_forwarded_address(cluster, "node-1")
    _back_up(context, cluster, "node-1", "172.30.93.1")
    data = media.content(3_000_000)
    place = _move_file_to_store(cluster, ben.clone(), data)
    secrets = _secrets(cluster, "node-1")
    assert re.findall(r"[^/]+(?=\n)", secrets) == ["join.secret", "root.key"]

    cluster.podman("kill", cluster.container("node-1"))
    eventually(lambda: has_left_rotation("node-1"), "the load balancer notices the failure")
    expected = ["first"]
    for number in range(1, 7):
        expected.append(f"message {number} without node-1")
        with ben.clone() as connection:
            connection.send(room, str(number), expected[-1])

    # The first seed has lost its data, so it must join the other nodes instead of creating a cluster.
    cluster("down")
    cluster.podman("volume", "rm", "warbler-cluster_data-1")
    _up(cluster, *NODES, "balancer")
    wait_for_redundancy()
    assert _secrets(cluster, "node-1") == secrets
    assert "@ben:example.org" in cluster.exec("node-1", "warbler", "user", "list").stdout
    for _ in NODES:
        assert _messages(ben, room) == expected
        assert media.download(ben.clone(), place) == data

    cluster.podman("kill", *map(cluster.container, NODES[1:]))
    for service in ("node-1", "balancer"):
        eventually(lambda: not cluster.is_healthy(service), f"{service} is unhealthy without a quorum", interval=1)


def test_documented_upgrade_stops_a_broken_release_at_the_first_node(cluster, all_images):
    page = (REPOSITORY / "Specs/Install/Containers.md").read_text()
    loop = re.search(r"for node in .*?done\n", page, re.DOTALL)[0].replace("cluster check", "cluster check --observe 2")
    settings = cluster.directory / ".env"
    common = settings.read_text() + "WARBLER_ALLOW_TESTING_SETTINGS=1\nWARBLER_TESTING__BALANCE_SECONDS=2\n"
    settings.write_text(common)

    def upgrade(tag):
        """Runs the documented loop and returns the tag of each node's image."""
        settings.write_text(f"{common}WARBLER_IMAGE_TAG={tag}\n")
        script = loop.replace("docker compose", shlex.join(cluster.command))
        print(cluster.podman.inside("sh", "-c", script, directory=cluster.directory))
        names = cluster.podman("inspect", "--format={{.ImageName}}", *map(cluster.container, NODES)).stdout
        return [name.rpartition(":")[2] for name in names.split()]

    cluster.podman("load", "--input", all_images)
    _up(cluster, *NODES, "balancer")
    current = cluster.exec("node-1", "warbler", "--version").stdout.split()[1]
    ben, room = _user_with_room(cluster, "node-1")
    ben.send(room, "1", "first")
    assert upgrade("broken") == ["broken", current, current]
    assert upgrade(current) == [current] * 3
    assert upgrade("next") == ["next"] * 3
    assert _warbler(cluster, "node-1", "cluster", "finalize", "--without-backup")["finalized"]
    assert _messages(ben, room) == ["first"]


def _example(heading, language):
    """Returns the first code block in a language below a heading of the guide."""
    page = (REPOSITORY / "Specs/Install/Containers.md").read_text()
    return textwrap.dedent(re.search(rf"(?s)## {heading}\n.*?```{language}\n(.*?)```", page)[1])


def _add_element(directory):
    subprocess.run(["sh", "-ec", _example("Run Element Web", "sh")], cwd=directory, check=True)


def _create_element_image(context, podman, image):
    """Creates an image that has nginx and a page in /app, like Element's image, and returns its name."""
    root = context.scratch / "element"
    for name in ("app/index.html", "app/config.json", "app/bundles/1/bundle.js", "usr/sbin/nginx", "etc/nginx/mime.types"):
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        if name.startswith("app/"):
            (root / name).write_text(name)
        else:
            shutil.copy(unpacked_file(name, "nginx"), root / name)
    container = podman("create", image.name).stdout.strip()
    podman.inside("cp", "-R", f"{root}/.", podman("mount", container).stdout.strip())
    podman("commit", "--format=docker", container, "localhost/element")
    return "localhost/element"


def test_element_and_the_smtp_password_work_as_the_guide_describes(context, podman, image, single):
    _up(single, "warbler")
    single(*shlex.split(_example("Send email", "sh"))[2:-2], input=PASSWORD)
    single("down")
    _add_element(single.directory)
    with (single.directory / ".env").open("a") as settings:
        settings.write(f"{_example('Send email', 'ini')}ELEMENT_IMAGE={_create_element_image(context, podman, image)}\n")
    _up(single, "warbler")
    with Connection(PORT) as connection:
        assert b'href="https://app.example.org' in connection.request("GET", "/").body
    assert "Uid:\t101\t" in single.exec("element", "cat", "/proc/1/status").stdout
    assert single.exec("element", "getent", "hosts", "warbler", check=False).returncode == 2

    eventually(lambda: is_listening(8080), "nginx listens")
    with Connection(8080) as connection:
        page, settings, bundle = (connection.request("GET", path) for path in ("/", "/config.json", "/bundles/1/bundle.js"))
        assert connection.request("GET", "/nginx.conf").status == 404
    assert page.body == b"app/index.html" and "frame-ancestors 'self'" in page.headers["content-security-policy"]
    server = json.loads(settings.body)["default_server_config"]["m.homeserver"]
    assert server == {"base_url": f"http://localhost:{PORT}", "server_name": "example.org"}
    assert page.headers["cache-control"] == settings.headers["cache-control"] == "no-cache"
    assert "immutable" in bundle.headers["cache-control"] and bundle.headers["x-content-type-options"] == "nosniff"


@pytest.mark.parametrize("kind", ["Single", "Cluster"])
def test_docker_compose_accepts_the_files_and_publishes_only_on_loopback(context, kind):
    parser = REPOSITORY / ".build-cache/kubernetes/bin/docker-compose"
    if not parser.exists():
        raise not_installed("Docker Compose")
    directory = Project(None, context.scratch, kind).directory

    def parse():
        command = [parser, "config", "--format=json"]
        return subprocess.run(command, cwd=directory, env={}, capture_output=True, text=True)

    result = parse()
    assert (result.returncode, result.stderr) == (0, "")
    services = json.loads(result.stdout)["services"].values()
    assert [port["host_ip"] for service in services for port in service.get("ports", [])] == ["127.0.0.1"]
    assert all(service["read_only"] and service["cap_drop"] == ["ALL"] for service in services)
    (build,) = (service["build"] for service in services if "build" in service)
    assert build["context"] == str(context.scratch) and (context.scratch / build["dockerfile"]).is_file()

    _add_element(directory)
    element = json.loads(parse().stdout)["services"]["element"]
    assert [port["host_ip"] for port in element["ports"]] == ["127.0.0.1"] and list(element["networks"]) == ["element"]
    assert element["volumes"][0]["source"] == str(context.scratch / "Deploy/Helm/files/element.sh")

    (directory / ".env").write_text("")
    result = parse()
    assert result.returncode != 0 and "Set the server name in the file .env" in result.stderr


def test_the_build_context_contains_everything_that_the_source_stage_copies():
    """No test compiles in a container, which would need the Swift image."""
    allowed = re.findall(r"^!(.+)", (REPOSITORY / ".dockerignore").read_text(), re.M)
    available = {path for pattern in allowed for path in REPOSITORY.glob(pattern)}
    stage = (REPOSITORY / "Deploy/Container/Containerfile").read_text().split("\nFROM ")[1]
    patterns = [pattern for words in re.findall(r"^COPY (.+) \S+$", stage, re.M) for pattern in words.split()]
    assert "Sources" in patterns
    for pattern in patterns:
        copied = set(REPOSITORY.glob(pattern))
        assert copied and copied <= available, pattern
