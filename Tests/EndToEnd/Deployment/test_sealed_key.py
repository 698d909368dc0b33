"""A root key that `warbler setup` seals with a software TPM, and the backup that setup starts under systemd."""

import json
import shutil
import subprocess

import pytest

from harness.eventually import eventually
from harness.prerequisites import program, unpacked_file

pytestmark = pytest.mark.timeout(600)

KEY = "/etc/warbler/root.key"
RECOVERY_FILE = "/etc/warbler/warbler-recovery.txt"
#: Runs systemd-creds, and then frees its sessions and objects with TPM2_FlushContext. For a real TPM, the kernel's
#: resource manager does that.
WITH_RESOURCE_MANAGER = r"""#!/usr/bin/perl
use IO::Socket::UNIX;
my $status = system("/usr/bin/systemd-creds.real", @ARGV);
my ($path) = $ENV{SYSTEMD_TPM2_DEVICE} =~ /path=(.*)/;
for my $handle (map { ($_, $_ + 1, $_ + 2) } 0x02000000, 0x03000000, 0x80000000) {
    my $tpm = IO::Socket::UNIX->new(Peer => $path) or last;
    syswrite($tpm, pack("nNNN", 0x8001, 14, 0x165, $handle));
    sysread($tpm, my $response, 10);
}
exit($status ? 1 : 0);
"""


def _start_tpm(context, name):
    """Starts a new TPM. Its socket is `name` in the directory `tpm`."""
    state, socket = context.scratch / f"{name}-state", context.scratch / "tpm" / name
    state.mkdir()
    socket.parent.mkdir(exist_ok=True)
    command = [
        program("swtpm"), "socket", "--tpm2", "--tpmstate", f"dir={state}", "--flags", "not-need-init,startup-clear",
        "--server", f"type=unixio,path={socket}", "--ctrl", f"type=unixio,path={socket}.ctrl",
    ]  # fmt: skip
    process = context.cleanup.enter_context(subprocess.Popen(command))
    context.cleanup.callback(process.kill)
    eventually(lambda: socket.exists() and socket.with_suffix(".ctrl").exists(), "the TPM listens")


def _boot(context, boot, packages, systemd):
    libraries = unpacked_file("usr/lib/*/libtss2-esys.so.0", "libtss2-esys-3.0.2-0").parent
    _start_tpm(context, "own")
    machine = boot(systemd=systemd, binds={packages: "/packages", context.scratch / "tpm": "/tpm"})
    for library in libraries.glob("libtss2-*"):
        shutil.copy(library, machine.path("/usr/lib") / libraries.name)
    creds = machine.path("/usr/bin/systemd-creds")
    shutil.copy(creds, creds.with_suffix(".real"))
    creds.write_text(WITH_RESOURCE_MANAGER)
    machine.shell("dpkg -i /packages/*.deb")
    return machine


def _warbler(machine, *words, tpm="own", **options):
    return machine.run("env", f"SYSTEMD_TPM2_DEVICE=swtpm:path=/tpm/{tpm}", "warbler", *words, **options)


def _check_key_is_sealed(machine):
    """Returns the root key, after checking that no file that the machine has written to its disk contains it."""
    key = machine.shell(f"cat {KEY}")
    found = subprocess.run(["grep", "-rlF", key, machine.directory / "upper"], capture_output=True, text=True)
    assert len(key) == 64 and (found.returncode, found.stdout) == (1, ""), found
    status = json.loads(machine.run("warbler", "status", "--json", check=False).stdout)
    assert not [warning for warning in status["security"]["warnings"] if "The disk is not protected" in warning]
    assert "@anna:example.org" in machine.shell("warbler user list")
    return key


@pytest.mark.parametrize("systemd", [True, False], ids=["systemd", "no systemd"])
def test_sealed_key_survives_a_rotation_a_reboot_and_a_restore(context, boot, packages, systemd):
    machine = _boot(context, boot, packages, systemd)
    output = _warbler(machine, "setup", "--server-name", "example.org", "--behind-proxy", "--backup", "/srv/chat 100%")
    assert "sealed with the TPM" in output.stdout and RECOVERY_FILE in output.stdout, output
    machine.run("mv", RECOVERY_FILE, "/root/recovery.txt")
    machine.run("warbler", "user", "create", "anna", "--generate-password")
    created_at = int(machine.shell("date +%s%3N"))
    first = _check_key_is_sealed(machine)

    assert "complete" in _warbler(machine, "keys", "rotate", "--root").stdout
    assert _check_key_is_sealed(machine) != first
    chosen = machine.shell("openssl rand -hex 32")
    assert "complete" in _warbler(machine, "keys", "rotate", "--root", "--new-key", "-", input=chosen).stdout

    machine.reboot()
    if not systemd:
        _warbler(machine, "setup")
    eventually(lambda: machine.run("warbler", "health", check=False).returncode == 0, "the node is ready", 60)
    assert _check_key_is_sealed(machine) == chosen
    eventually(
        lambda: json.loads(machine.run("warbler", "backup", "status", "--json", check=False).stdout),
        "the backup has the user", 120, interval=1,
        until=lambda status: status["healthy"] and status["targets"][0]["restorable_until"] >= created_at,
    )  # fmt: skip

    machine.shell("warbler setup --uninstall --purge")
    assert machine.shell("find /etc /run/warbler-keys -name '*root[.-]key*' -o -path '/run/warbler-keys/*'") == ""
    _warbler(machine, "setup", "--restore", "/root/recovery.txt", "--behind-proxy")
    assert _check_key_is_sealed(machine) != chosen


def test_only_the_own_tpm_or_a_copy_of_the_key_opens_the_disk(context, boot, packages):
    machine = _boot(context, boot, packages, systemd=False)
    setup = ("setup", "--server-name", "example.org", "--behind-proxy", "--no-backup")
    refused = _warbler(machine, *setup, tpm="missing", check=False)
    assert refused.returncode == 1 and "The TPM cannot seal it" in refused.stderr, refused
    _warbler(machine, *setup)
    machine.shell(f"cp {KEY} /root/copy.key; warbler setup --stop")
    machine.reboot()

    _start_tpm(context, "other")
    verify = ("log", "verify", "--config", "/etc/warbler/warbler.yaml")
    for words in (verify, ("setup",)):
        refused = _warbler(machine, *words, tpm="other", check=False)
        assert refused.returncode != 0 and "Cannot unseal the root key" in refused.stderr, refused
    _warbler(machine, *verify)

    machine.reboot()
    machine.shell(f"rm {KEY} {KEY}.sealed; install -m 640 -g warbler /root/copy.key {KEY}")
    assert "same file system" in _warbler(machine, "setup", tpm="other").stdout
