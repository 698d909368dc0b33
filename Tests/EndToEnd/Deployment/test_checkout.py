"""`Deploy/run` from a checkout with mode 0700, as root and as an ordinary user, with and without systemd."""

import pytest

from harness.browser import Browser
from harness.checkout import UNPROTECTED, create_checkout, printed_link
from harness.eventually import eventually

pytestmark = pytest.mark.timeout(600)

RUN = "/root/checkout/Deploy/run"
with_and_without_systemd = pytest.mark.parametrize("systemd", [True, False], ids=["systemd", "no_systemd"])


def _boot_with_checkout(boot, systemd):
    machine = boot(systemd=systemd)
    create_checkout(machine.path("/root/checkout"))
    return machine


def _server_users(machine):
    return machine.shell("ps -o user= -C warblerd || true").split()


def _create_owner(machine, output):
    with machine.network():
        browser = Browser([8008])
        assert browser.open(printed_link(output)).status == 200, browser.page.body
        browser.fill(password="correct horse battery")


def _foreign_files(machine, directory):
    return machine.shell(f"find {directory} ! -user warbler")


@with_and_without_systemd
def test_root_installs_a_server_that_runs_as_its_own_user(boot, systemd):
    machine = _boot_with_checkout(boot, systemd)
    _create_owner(machine, machine.run(RUN).stdout)
    assert _server_users(machine) == ["warbler"]
    assert "@admin:localhost" in machine.shell("warbler role list")
    assert "no restart is needed" in machine.run(RUN).stdout
    assert "ready" in machine.run(RUN, "--logs").stdout

    # The server can read a configuration that root has changed, and it does not need the checkout.
    machine.shell("warbler config set /etc/warbler/warbler.yaml keys.rotation_days=30; mv /root/checkout /root/away")
    assert "to apply the changes" in machine.shell("warbler setup")
    machine.reboot()
    if not systemd:
        assert machine.run("warbler", "setup", "--status", check=False).returncode == 3
        machine.run("warbler", "setup")
    eventually(lambda: machine.run("warbler", "health", check=False).returncode == 0, "the node is ready")
    assert "is running: PID" in machine.shell("warbler setup --status")

    machine.shell("cd /root; warbler snapshot export snapshot; warbler setup --stop; warbler log verify")
    assert _server_users(machine) == [] and _foreign_files(machine, "/var/lib/warbler") == ""
    machine.shell("cd /root; warbler setup --restore warbler-recovery.txt --from snapshot --data /srv/restored")
    assert "@admin:localhost" in machine.shell("warbler role list")
    assert _foreign_files(machine, "/srv/restored") == ""
    drill = "warbler backup drill /root/snapshot --recovery-file /root/warbler-recovery.txt --work-dir /srv/restored"
    assert "outside the data directory" in machine.run(*drill.split(), check=False).stderr

    machine.shell("warbler setup --uninstall --purge; warbler setup --uninstall")
    assert _server_users(machine) == []
    assert machine.shell("find /etc /srv /usr/local /var/log -path '*warbler*' ! -type d -o -name restored") == ""


@with_and_without_systemd
def test_ordinary_user_runs_a_server_in_the_home_directory(boot, systemd):
    machine = boot(systemd=systemd)
    machine.run("useradd", "--create-home", "anna")
    create_checkout(machine.path("/home/anna/checkout"))
    machine.run("chown", "-R", "anna:", "/home/anna")
    output = machine.run("/home/anna/checkout/Deploy/run", user="anna").stdout
    _create_owner(machine, output)
    assert _server_users(machine) == ["anna"]
    export = next(line for line in output.splitlines() if "export PATH" in line)
    assert "@admin:localhost" in machine.shell(f"{export}; warbler role list", user="anna")
    machine.shell(f"{export}; warbler setup --stop", user="anna")
    assert _server_users(machine) == []


@with_and_without_systemd
def test_port_443_works_once_the_service_user_can_read_the_key(boot, systemd):
    machine = _boot_with_checkout(boot, systemd)
    machine.shell(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=chat.test "
        "-addext subjectAltName=DNS:chat.test -out /etc/ssl/chat.pem -keyout /etc/ssl/chat.key"
    )
    command = (RUN, "--server-name", "chat.test", "--tls-cert", "/etc/ssl/chat.pem", "--tls-key", "/etc/ssl/chat.key")
    command += UNPROTECTED
    refused = machine.run(*command, check=False)
    assert refused.returncode == 1 and "cannot read /etc/ssl/chat.key" in refused.stderr, refused.stderr
    assert not machine.path("/etc/warbler/warbler.yaml").exists()
    machine.shell(refused.stderr.strip().splitlines()[-1])
    link = printed_link(machine.run(*command).stdout)
    machine.run("curl", "-fsS", "--cacert", "/etc/ssl/chat.pem", "--resolve", "chat.test:443:127.0.0.1", link)
    assert _server_users(machine) == ["warbler"]


def test_root_runs_a_trial_cluster_beside_the_service(boot):
    machine = _boot_with_checkout(boot, systemd=True)
    assert "A cluster of 3 nodes" in machine.run(RUN, "--nodes", "3").stdout
    assert _server_users(machine) == ["warbler"] * 3
    machine.shell("warbler cluster remove node-3", input="yes\n")
    eventually(lambda: len(_server_users(machine)) == 2, "the removed node exits")
    assert machine.run(RUN, "--status").stdout.count("is running") == 2
    assert "Node 3 was removed" in machine.run(RUN).stdout
    machine.run(RUN, "--uninstall", "--purge")
    assert _server_users(machine) == []
    assert machine.shell("find /etc /var/lib -maxdepth 1 -name 'warbler*'") == ""
