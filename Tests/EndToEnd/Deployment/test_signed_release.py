"""`Deploy/package --key` makes a release that apt and gpgv verify, and the workflows are valid."""

import hashlib
import itertools
import re
import shutil
import subprocess
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
import yaml

from harness.container import package_with_image
from harness.debian import REPOSITORY, package
from harness.node import binary
from harness.prerequisites import not_installed, program

WORKFLOWS = REPOSITORY / ".github/workflows"
INSTALL = "DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends warbler warbler-import"
# Only Warbler's source is updated, so the errors of other sources cannot satisfy a check.
UPDATE = (
    "rm -f /var/lib/apt/lists/127.0.0.1*; "
    "apt-get update --no-list-cleanup -o Dir::Etc::SourceParts=- -o Dir::Etc::SourceList=sources.list.d/warbler.list"
)


def _run(*command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)


@pytest.fixture
def new_key(context, monkeypatch):
    """A function that creates a key in a temporary keyring, and returns its fingerprint."""
    gpg, home = program("gpg", "gnupg"), context.scratch / "gnupg"
    home.mkdir(0o700)
    monkeypatch.setenv("GNUPGHOME", str(home))
    context.cleanup.callback(_run, "gpgconf", "--homedir", home, "--kill", "all")

    def new_key(name):
        options = ("--batch", "--passphrase=", "--status-fd=1", "--quick-generate-key", name, "ed25519", "sign")
        return re.search(r"KEY_CREATED P (\w+)", _run(gpg, *options, check=True).stdout)[1]

    return new_key


@pytest.fixture
def checkout(context, monkeypatch):
    """A Git repository in which the files of the working tree are committed, as a release requires."""
    monkeypatch.setenv("DEBEMAIL", "releases@warbler.test")
    root = context.scratch / "checkout"
    for name in _run("git", "ls-files", "-zco", "--exclude-standard", cwd=REPOSITORY, check=True).stdout.split("\0"):
        if (REPOSITORY / name).is_file():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(REPOSITORY / name, root / name)
    for name in (".build", "Package.resolved"):
        (root / name).symlink_to(REPOSITORY / name)
    commit = "git init && git add . && git -c user.name=Test -c user.email=test@warbler.test commit -qm Release"
    _run("sh", "-c", commit, cwd=root, check=True)
    return root


def _verify(release, fingerprint):
    """Runs the commands of Releasing.md that verify a download. They write key.gpg."""
    guide = (REPOSITORY / "Specs/Development/Releasing.md").read_text()
    commands = re.search(r"## Verify the release.*?```sh(.*?)```", guide, re.DOTALL)[1]
    return _run("sh", "-c", commands.replace("FINGERPRINT", fingerprint), cwd=release)


def _serve(context, directory):
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=directory))
    threading.Thread(target=server.serve_forever).start()
    context.cleanup.enter_context(server)
    context.cleanup.callback(server.shutdown)
    return f"http://127.0.0.1:{server.server_port}"


def _check_checksums(release, key):
    version = _run(binary("warblerd"), "--version").stdout.split()[1]
    architecture = _run("dpkg", "--print-architecture").stdout.strip()
    expected = {f"warbler{name}_{version}_{architecture}.deb" for name in ("", "-cli", "-import")}
    for suffix in (f"-linux-{architecture}.tar.gz", ".image.tar", ".tgz", ".cdx.json"):
        expected.add(f"warbler-{version}{suffix}")
    checked = _run("sha256sum", "--check", "SHA256SUMS", cwd=release)
    assert set(checked.stdout.splitlines()) == {f"{name}: OK" for name in (*expected, "warbler-key.asc")}

    verified = _verify(release, key)
    assert verified.returncode == 0 and 'Good signature from "Release"' in verified.stdout, verified.stdout
    with (release / "SHA256SUMS").open("a") as checksums:
        checksums.write(f"{'0' * 64}  warbler-extra\n")
    refused = _verify(release, key)
    assert refused.returncode != 0 and "BAD signature" in refused.stdout, refused.stdout


def _check_refusals(machine, release, other_key):
    """Replaces a package, and then covers the change in each further file as an attacker would."""

    def refuses(command, reason):
        result = machine.run("bash", "-c", command, check=False)
        assert result.returncode == 100 and reason in result.stdout + result.stderr, result.stdout + result.stderr

    def digest(data):
        return hashlib.sha256(data).hexdigest().encode()

    files = deb, index, signed = next(release.glob("warbler_*.deb")), release / "Packages", release / "InRelease"
    original = {file: file.read_bytes() for file in files}
    deb.write_bytes(original[deb][:-100] + bytes(byte ^ 1 for byte in original[deb][-100:]))
    refuses(INSTALL, "Hash Sum mismatch")
    index.write_bytes(original[index].replace(digest(original[deb]), digest(deb.read_bytes())))
    refuses(UPDATE, "Hash Sum mismatch")
    signed.write_bytes(original[signed].replace(digest(original[index]), digest(index.read_bytes())))
    refuses(UPDATE, "BADSIG")
    text = signed.read_text().split("\n\n")[1].split("-----BEGIN")[0]
    _run("gpg", "--yes", "--local-user", other_key, "--output", signed, "--clearsign", input=text, check=True)
    refuses(UPDATE, "NO_PUBKEY")
    assert not machine.path("/usr/bin/warblerd").exists()
    for file, content in original.items():
        file.write_bytes(content)


@pytest.mark.timeout(2400)
def test_clean_debian_12_installs_the_release_and_refuses_changed_files(context, boot, base_tarball, new_key, checkout):
    program("patchelf")
    # The other key comes first, so it is GnuPG's default key.
    other_key, key = new_key("Attacker"), new_key("Release")
    release = package_with_image(context.scratch / "release", "--key", key, checkout=checkout)
    _check_checksums(release, key)

    root = context.scratch / "debian12"
    root.mkdir()
    _run("tar", "-xf", base_tarball, "-C", root, check=True)
    # The dependencies come from Debian's archive.
    machine = boot(systemd=False, root=root, online=True)
    machine.copy(release / "key.gpg", "/etc/apt/keyrings/warbler.gpg")
    source = f"deb [signed-by=/etc/apt/keyrings/warbler.gpg] {_serve(context, release)} ./\n"
    machine.path("/etc/apt/sources.list.d/warbler.list").write_text(source)
    assert machine.run("apt-get", "update").stderr == ""

    _check_refusals(machine, release, other_key)
    machine.shell(f"{UPDATE}; {INSTALL}", timeout=900)
    for name in ("warblerd", "warbler"):
        assert machine.run(name, "--version").stdout == _run(binary(name), "--version").stdout
    assert "synapse" in machine.run("warbler-convert", "--help").stdout


def test_verification_refuses_a_release_that_another_key_signed(context, new_key, checkout):
    key, other_key = new_key("Release"), new_key("Attacker")
    forgery = package(context.scratch / "release", "chart", "--key", other_key, checkout=checkout)
    assert _verify(forgery, other_key).returncode == 0
    refused = _verify(forgery, key)
    assert refused.returncode != 0 and "No public key" in refused.stdout, refused.stdout


def test_release_stops_before_the_build_unless_its_inputs_are_in_order(context, new_key, checkout, monkeypatch):
    key, output = new_key("Release"), context.scratch / "release"

    def refuses(reason, *arguments):
        result = _run(checkout / "Deploy/package", "--programs", context.scratch, "--output", output, *arguments)
        assert result.returncode == 1 and reason in result.stdout, result.stdout

    refuses("gpg --list-secret-keys", "chart", "--key", "unknown")
    # Git ignores the second file.
    for name in ("Deploy/Helm/values-production.yaml", "Specs/.env"):
        (checkout / name).write_text("password: secret")
        refuses(name, "chart", "--key", key)
        (checkout / name).unlink()
    (checkout / "Deploy/Debian/warbler.service").write_text("")
    refuses("warbler.service", "chart", "--key", key)
    monkeypatch.delenv("DEBEMAIL")
    refuses("Set DEBEMAIL", "chart", "--key", key)
    output.mkdir()
    (output / "warbler-old.deb").touch()
    refuses("is not empty", "chart", "--key", key)
    (output / "SHA256SUMS.asc").touch()
    refuses("contains a signed release", "chart")


def test_workflows_pass_actionlint():
    actionlint = REPOSITORY / ".build-cache/actionlint/bin/actionlint"
    if not actionlint.exists():
        raise not_installed("actionlint")
    result = _run(actionlint, f"-shellcheck={program('shellcheck')}", *WORKFLOWS.iterdir(), cwd=REPOSITORY)
    assert result.returncode == 0, result.stdout


def test_scheduled_jobs_run_every_test_exactly_once():
    patterns = yaml.safe_load((WORKFLOWS / "full.yml").read_text())["jobs"]["test"]["strategy"]["matrix"]["pattern"]
    words = set(re.findall(r"\w+", " ".join(patterns))) - {"and", "or", "not"}
    for matches in itertools.product((False, True), repeat=len(words)):
        assert sum(eval(pattern, dict(zip(words, matches))) for pattern in patterns) == 1, dict(zip(words, matches))
