"""The portable archive runs without further packages."""

import re

import pytest

from harness.debian import cached_root, package
from harness.eventually import eventually
from harness.matrix import Client
from harness.prerequisites import program

pytestmark = pytest.mark.timeout(900)

PASSWORD = "correct horse battery"
#: The libraries that the archive takes from the system.
C_LIBRARY = {"libc.so.6", "libm.so.6", "libpthread.so.0", "libresolv.so.2"}


@pytest.fixture(scope="module")
def binds(tmp_path_factory):
    """The option of `Machine` that puts the archive into /download."""
    program("patchelf")
    directory = package(tmp_path_factory.mktemp("archive"), "archive")
    directory.chmod(0o755)
    return {directory: "/download"}


@pytest.fixture
def debian13(boot, binds):
    """A minimal Debian 13 without a network, with the ordinary user anna."""
    machine = boot(systemd=False, root=cached_root("debian13"), binds=binds)
    assert machine.shell("cat /etc/debian_version").startswith("13.")
    machine.shell(
        "echo anna:x:1000:1000::/home/anna:/bin/sh >>/etc/passwd; echo anna:x:1000: >>/etc/group;"
        "install -d -o anna -g anna /home/anna"
    )
    return machine


def _unpack(machine, directory, user=None):
    options = "--strip-components=1 --no-overwrite-dir"
    machine.shell(f"mkdir -p '{directory}'; tar -xf /download/*.tar.gz -C '{directory}' {options}", user=user)


def _check_chat(machine, warbler, user=None):
    machine.run(warbler, "user", "create", "bob", input=PASSWORD + "\n", user=user)
    with machine.network(), Client.login(8008, "bob", PASSWORD) as bob:
        room = bob.create_room()
        bob.send(room, "1", "hello")
        assert bob.get(bob.room_path(room, "messages?dir=b"))["chunk"][0]["content"]["body"] == "hello"


def test_archive_contains_the_libraries_with_their_licences(debian13):
    _unpack(debian13, "/opt/any name")
    top = debian13.path("/opt/any name")
    loaded = re.findall(r"(\S+) => (.*)", debian13.shell("ldd '/opt/any name'/bin/*"))
    assert {name for name, path in loaded if not path.startswith("/opt/any name/")} == C_LIBRARY
    assert "synapse" in debian13.run("/opt/any name/bin/warbler-convert", "--help", user="anna").stdout
    assert "warbler backup start" in debian13.run("/opt/any name/bin/warbler", "guide", "BackUp", user="anna").stdout

    licences = top / "share/doc/warbler/libraries"
    packages = dict(line.split()[:2] for line in (licences / "sources.txt").read_text().splitlines())
    libraries = {path.name for path in (top / "lib/warbler").iterdir()}
    # The test build also loads the Swift runtime, whose licence needs no notice.
    assert {name for name in libraries if not re.search("swift|Foundation|dispatch|Blocks", name)} == set(packages)
    for name in packages.values():
        assert "copyright" in (licences / f"{name}.copyright").read_text().lower()
    assert (licences / "common-licenses/Apache-2.0").exists()


def test_ordinary_user_runs_the_demonstration_on_debian_13(context, debian13):
    _unpack(debian13, "/home/anna/any name", user="anna")
    output = debian13.run("/home/anna/any name/bin/warbler", "demo", input="kill\nrestore\n", user="anna").stdout
    context.note(re.search(r"ready after .* s", output)[0])
    crash, restore = [tuple(map(int, pair)) for pair in re.findall(r"Read back (\d+) of (\d+) acknowledged", output)]
    assert crash[0] == crash[1] > 0 and restore[0] > 0, output
    assert debian13.shell("find /tmp /var/tmp -user anna") == ""


def test_ordinary_user_keeps_a_server_on_debian_13(debian13):
    _unpack(debian13, "/home/anna/.local", user="anna")
    debian13.run("/home/anna/.local/bin/warbler", "setup", "--server-name", "localhost", user="anna")
    _check_chat(debian13, "/home/anna/.local/bin/warbler", user="anna")


def test_server_in_usr_local_runs_under_systemd(boot, binds):
    machine = boot(binds=binds)
    _unpack(machine, "/usr/local")
    machine.run("warbler", "setup", "--server-name", "localhost")
    machine.reboot()
    eventually(lambda: machine.run("warbler", "health", check=False).returncode == 0, "the node is ready")
    maps = machine.shell("cat /proc/$(systemctl show --property=MainPID --value warbler)/maps")
    assert "/usr/local/lib/warbler/librocksdb" in maps
    _check_chat(machine, "warbler")
