"""`Deploy/package` packages the programs under test, and the systemd unit passes systemd's own checks."""

import json
import re
import subprocess

import pytest

from harness.debian import REPOSITORY, package
from harness.node import binary
from harness.prerequisites import unpacked_command, unpacked_file

pytestmark = pytest.mark.ci

PROGRAMS = ("warblerd", "warbler", "warbler-convert")
CONVERTER_LIBRARIES = "libpq|libsqlite3|libzip"


def _run(*command, **options):
    result = subprocess.run(command, capture_output=True, text=True, **options)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout + result.stderr


def _check_unit(context, root):
    """Runs systemd-analyze on the unit in `root`, which holds the contents of the packages."""
    libraries = unpacked_file("usr/lib/*-linux-*/systemd", "libsystemd-shared")
    analyze = unpacked_command("usr/bin/systemd-analyze", "systemd")
    analyze = [f"{word}:{libraries}" if word.startswith("LD_LIBRARY_PATH=") else word for word in analyze]
    # The unit also needs /bin/kill and systemd's own units, which are not in the packages.
    (root / "bin").mkdir()
    (root / "bin/kill").touch(0o755)
    _run("cp", "-a", unpacked_file("lib/systemd/system", "systemd"), root / "lib/systemd")

    assert _run(*analyze, "verify", "--man=no", f"--root={root}", "warbler.service") == ""
    report = _run(*analyze, "security", "--offline=yes", f"--root={root}", "warbler.service")
    exposure = float(re.search(r"exposure level for warbler.service: ([\d.]+)", report)[1])
    context.note(f"exposure {exposure}")
    assert exposure <= 2.0, report


def _check_sbom(text):
    from cyclonedx.schema import SchemaVersion
    from cyclonedx.validation.json import JsonStrictValidator

    assert JsonStrictValidator(SchemaVersion.V1_6).validate_str(text) is None
    names = {component["name"] for component in json.loads(text)["components"]}
    assert names >= {"warblerd", "warbler", "swift-nio", "swift-crypto", "BoringSSL", "llhttp", "libcrypto.so.3"}
    assert any(name.startswith("libicuuc.so") for name in names)
    assert names >= {"libstemmer.so.0d", "libcmark.so.0.30.2", "libre2.so.9", "libcurl.so.4", "libcrypt.so.1"}
    assert names >= {"warbler-convert", "libpq.so.5", "libjemalloc.so.2"}
    # The release build contains the Swift runtime, and the test build loads it.
    assert len(names & {"swift-runtime", "libswiftCore.so"}) == 1
    assert ("ICU" in names) == ("icudt" in _run("nm", "--no-sort", *map(binary, PROGRAMS)))


@pytest.mark.timeout(300)
def test_packages_unit_and_sbom_are_valid(context):
    output, root = package(context.scratch / "output", "deb", "sbom"), context.scratch / "root"
    assert _run("sha256sum", "--check", "SHA256SUMS", cwd=output).count(": OK") == 4
    for file in output.glob("*.deb"):
        _run("dpkg-deb", "--extract", file, root)

    for name, section in (("warblerd", 8), ("warbler", 1)):
        assert _run(root / "usr/bin" / name, "--version") == _run(binary(name), "--version")
        assert "\\-\\-config" in _run("zcat", root / f"usr/share/man/man{section}/{name}.{section}.gz")
        _run("bash", "-n", root / "usr/share/bash-completion/completions" / name)
    assert "synapse" in _run(root / "usr/bin/warbler-convert", "--help")
    for name, expected in (("warbler", 0), ("warbler-cli", 0), ("warbler-import", 3)):
        depends = _run("dpkg-deb", "--field", *output.glob(f"{name}_*.deb"), "Depends")
        assert len(re.findall(CONVERTER_LIBRARIES, depends)) == expected, depends
    for name in ("warbler-alerts.yml", "Dashboards/overview.json"):
        shipped = root / "usr/share/warbler/monitoring" / name
        assert shipped.read_text() == (REPOSITORY / "Deploy/Monitoring" / name).read_text()
    guides = root / "usr/share/doc/warbler-cli/guides"
    _run("diff", "--recursive", "--exclude=Formats", REPOSITORY / "Specs", guides)
    assert not (guides / "Formats").exists()
    # Minimal Debian systems do not install this directory.
    _run("rm", "--recursive", root / "usr/share/doc")
    assert "warbler backup start" in _run(root / "usr/bin/warbler", "guide", "BackUp")
    _check_unit(context, root)
    sbom = root / "usr/share/warbler/sbom/warbler.cdx.json"
    assert sbom.read_text() == next(output.glob("*.cdx.json")).read_text()
    _check_sbom(sbom.read_text())


def test_only_the_converter_links_sql_and_zip_libraries():
    for name in PROGRAMS:
        needed = re.findall(f"NEEDED +({CONVERTER_LIBRARIES})", _run("objdump", "--private-headers", binary(name)))
        assert len(needed) == (3 if name == "warbler-convert" else 0), (name, needed)


def test_package_command_explains_its_usage_and_missing_programs(tmp_path):
    command = REPOSITORY / "Deploy/package"
    assert "--programs DIR" in _run(command, "--help")
    assert subprocess.run([command, "rpm"], capture_output=True).returncode == 64
    result = subprocess.run([command, "--programs", tmp_path, "deb"], capture_output=True, text=True)
    assert result.returncode == 1 and f"{tmp_path} does not contain warblerd" in result.stderr
