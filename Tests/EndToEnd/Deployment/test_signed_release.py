"""`Deploy/package --key` makes a release that apt and gpgv verify, and the workflows are valid."""

import hashlib
import itertools
import re
import subprocess
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
import yaml

from harness.container import package_with_image
from harness.debian import REPOSITORY
from harness.node import binary
from harness.prerequisites import not_installed, program

WORKFLOWS = REPOSITORY / ".github/workflows"
INSTALL = "DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends warbler warbler-import"
# Only Warbler's source is updated, so the errors of other sources cannot satisfy a check.
UPDATE = (
    "rm -f /var/lib/apt/lists/127.0.0.1*; "
    "apt-get update --no-list-cleanup -o Dir::Etc::SourceParts=- -o Dir::Etc::SourceList=sources.list.d/warbler.list"
)
VERIFY = "gpg --dearmor <warbler-key.asc >../key.gpg && gpgv --keyring ../key.gpg SHA256SUMS.asc SHA256SUMS"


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


def _serve(context, directory):
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=directory))
    threading.Thread(target=server.serve_forever).start()
    context.cleanup.enter_context(server)
    context.cleanup.callback(server.shutdown)
    return f"http://127.0.0.1:{server.server_port}"


def _check_checksums(release):
    version = _run(binary("warblerd"), "--version").stdout.split()[1]
    architecture = _run("dpkg", "--print-architecture").stdout.strip()
    expected = {f"warbler{name}_{version}_{architecture}.deb" for name in ("", "-cli", "-import")}
    for suffix in (f"-linux-{architecture}.tar.gz", ".image.tar", ".tgz", ".cdx.json"):
        expected.add(f"warbler-{version}{suffix}")
    checked = _run("sha256sum", "--check", "SHA256SUMS", cwd=release)
    assert set(checked.stdout.splitlines()) == {f"{name}: OK" for name in (*expected, "warbler-key.asc")}

    verified = _run("sh", "-c", VERIFY, cwd=release)
    assert verified.returncode == 0 and 'Good signature from "Release"' in verified.stdout, verified.stdout
    with (release / "SHA256SUMS").open("a") as checksums:
        checksums.write(f"{'0' * 64}  warbler-extra\n")
    refused = _run("sh", "-c", VERIFY, cwd=release)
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
def test_clean_debian_12_installs_the_release_and_refuses_changed_files(context, boot, base_tarball, new_key):
    program("patchelf")
    # The other key comes first, so it is GnuPG's default key.
    other_key, key = new_key("Attacker"), new_key("Release")
    release = package_with_image(context.scratch / "release", "--key", key)
    _check_checksums(release)

    root = context.scratch / "debian12"
    root.mkdir()
    _run("tar", "-xf", base_tarball, "-C", root, check=True)
    # The dependencies come from Debian's archive.
    machine = boot(systemd=False, root=root, online=True)
    machine.copy(release / "warbler-key.asc", "/etc/apt/keyrings/warbler.asc")
    source = f"deb [signed-by=/etc/apt/keyrings/warbler.asc] {_serve(context, release)} ./\n"
    machine.path("/etc/apt/sources.list.d/warbler.list").write_text(source)
    assert machine.run("apt-get", "update").stderr == ""

    _check_refusals(machine, release, other_key)
    machine.shell(f"{UPDATE}; {INSTALL}", timeout=900)
    for name in ("warblerd", "warbler"):
        assert machine.run(name, "--version").stdout == _run(binary(name), "--version").stdout
    assert "synapse" in machine.run("warbler-convert", "--help").stdout


def test_release_stops_before_the_build_without_a_key_or_an_empty_directory(context, new_key):
    key, output = new_key("Release"), context.scratch / "release"
    command = (REPOSITORY / "Deploy/package", "--programs", context.scratch, "--output", output, "chart", "--key")
    refused = _run(*command, "unknown")
    assert refused.returncode == 1 and "gpg --list-secret-keys" in refused.stdout, refused.stdout
    output.mkdir()
    (output / "warbler-old.deb").touch()
    refused = _run(*command, key)
    assert refused.returncode == 1 and "is not empty" in refused.stdout, refused.stdout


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
