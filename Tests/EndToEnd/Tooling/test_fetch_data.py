"""Tests of `Tests/fetch-data` against a local HTTP server that serves a small synthetic data set."""

import http.server
import importlib.machinery
import importlib.util
import io
import shutil
import socket
import subprocess
import sys
import tarfile
import threading
from pathlib import Path

import pytest

pytestmark = pytest.mark.ci

SCRIPT = Path(__file__).resolve().parents[2] / "fetch-data"
FILES = {"LICENSE": b"terms\n", "data/a.txt": b"first\n", "data/nested/b.txt": b"second\n"}
ARCHIVE_PATH = "/owner/project/archive/1234.tar.gz"


def make_archive(files, *empty_members):
    """Returns a .tar.gz archive that has one top directory, like GitHub's source archives."""
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w:gz") as archive:
        for path, content in files.items():
            member = tarfile.TarInfo(f"project-1234/{path}")
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
        for member in empty_members:
            archive.addfile(member)
    return output.getvalue()


class ArchiveHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append(self.path)
        if self.server.archive is None:
            self.send_error(404)
            return
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.server.archive)


@pytest.fixture(autouse=True)
def clean_environment(monkeypatch):
    monkeypatch.delenv("WARBLER_SHARED", raising=False)
    monkeypatch.setenv("no_proxy", "127.0.0.1")


@pytest.fixture
def server(monkeypatch):
    """An HTTP server that returns its `archive` attribute and records the paths in `requests`."""
    with http.server.HTTPServer(("127.0.0.1", 0), ArchiveHandler) as server:
        server.archive = make_archive(FILES | {"main.go": b"not needed", "data.go": b"not needed"})
        server.requests = []
        monkeypatch.setenv("WARBLER_DATA_URL", f"http://127.0.0.1:{server.server_port}")
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def script(tmp_path):
    """The script as a module, with an empty checkout and the synthetic data set."""
    loader = importlib.machinery.SourceFileLoader("fetch_data", str(SCRIPT))
    module = importlib.util.module_from_spec(importlib.util.spec_from_loader(loader.name, loader))
    loader.exec_module(module)
    module.ROOT = tmp_path / "checkout"
    module.DATA_SETS = [
        module.DataSet("Sample data", "owner/project", "1234", "group/sample", "data", ("LICENSE", "data"), module.digest(FILES))
    ]
    return module


@pytest.fixture
def cached(script):
    """The directory of the synthetic data set in the cache."""
    return script.ROOT / ".build-cache/data/group/sample"


@pytest.fixture
def assert_fails(script, cached, tmp_path, capsys):
    """A function that asserts that the script fails for the given cause and leaves no data behind."""

    def check(cause, *arguments):
        assert script.main(list(arguments)) == 1
        assert cause in capsys.readouterr().err
        assert not cached.exists()
        assert [path for path in script.read_tree(tmp_path) if not path.endswith(".lock")] == []

    return check


def test_download_extracts_only_the_needed_files(script, server, cached):
    assert script.main([]) == 0
    assert server.requests == [ARCHIVE_PATH]
    assert script.read_tree(cached) == FILES


def test_valid_cache_is_not_downloaded_again(script, server):
    assert script.main([]) == 0
    assert script.main([]) == 0
    assert server.requests == [ARCHIVE_PATH]


def test_corrupt_cache_is_replaced(script, server, cached):
    assert script.main([]) == 0
    (cached / "data/a.txt").write_bytes(b"edited\n")
    (cached / "data/extra.txt").write_bytes(b"added\n")
    assert script.main([]) == 0
    assert script.read_tree(cached) == FILES


def test_corrupt_cache_is_removed_if_the_download_fails(script, server, cached, assert_fails):
    assert script.main([]) == 0
    (cached / "data/a.txt").unlink()
    server.archive = None
    assert_fails("HTTP Error 404")


@pytest.mark.parametrize("present, expected", [(["custom", "shared"], "custom"), (["shared"], "shared")])
def test_local_copy_is_used_without_a_download(script, server, tmp_path, monkeypatch, capsys, present, expected):
    monkeypatch.setenv("WARBLER_SHARED", str(tmp_path / "custom"))
    for name in present:
        (tmp_path / name / "group/sample/data").mkdir(parents=True)
    assert script.main([]) == 0
    assert capsys.readouterr().out == f"Sample data: {tmp_path / expected}/group/sample\n"
    assert server.requests == []


@pytest.mark.parametrize(
    "files",
    [
        pytest.param(FILES | {"data/a.txt": b"First\n"}, id="changed"),
        pytest.param(FILES | {"data/extra.txt": b""}, id="added"),
        pytest.param({path.replace("a.txt", "c.txt"): content for path, content in FILES.items()}, id="renamed"),
    ],
)
def test_tampered_file_is_rejected(server, assert_fails, files):
    server.archive = make_archive(files)
    assert_fails("SHA-256 digest")


@pytest.mark.parametrize("missing_bytes", [1, 100])
def test_truncated_archive_is_rejected(server, assert_fails, missing_bytes):
    server.archive = server.archive[:-missing_bytes]
    assert_fails("truncated or corrupt")


@pytest.mark.parametrize("name", ["project-1234/data/../../../../escaped", "{directory}/escaped"])
def test_path_traversal_is_rejected(server, assert_fails, tmp_path, name):
    server.archive = make_archive(FILES, tarfile.TarInfo(name.format(directory=tmp_path)))
    assert_fails("unsafe path")


@pytest.mark.parametrize("kind", [tarfile.SYMTYPE, tarfile.LNKTYPE], ids=["symbolic", "hard"])
def test_link_is_rejected(server, assert_fails, kind):
    link = tarfile.TarInfo("project-1234/data/link")
    link.type, link.linkname = kind, "/etc/passwd"
    server.archive = make_archive(FILES, link)
    assert_fails("not a regular file")


@pytest.mark.parametrize("limit, cause", [(100, "is larger than"), (5_000, "expands to more than")])
def test_oversized_archive_is_rejected(script, server, assert_fails, limit, cause):
    script.MAX_ARCHIVE_BYTES = limit
    assert_fails(cause)


def test_silent_server_times_out(script, assert_fails):
    script.RESPONSE_TIMEOUT_SECONDS = 0.1
    with socket.create_server(("127.0.0.1", 0)) as listener:
        assert_fails("timed out", "--base-url", f"http://127.0.0.1:{listener.getsockname()[1]}")


def test_unreachable_server_reports_each_data_set_with_url_and_remedy(tmp_path):
    copy = tmp_path / "checkout/Tests/fetch-data"
    copy.parent.mkdir(parents=True)
    shutil.copy(SCRIPT, copy)
    # A socket that is bound but does not listen refuses connections, and reserves its port.
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{reserved.getsockname()[1]}"
        result = subprocess.run([sys.executable, copy, "--base-url", url], capture_output=True, text=True, timeout=30)
    assert result.returncode == 1
    for expected in (
        "Missing: etcd Raft test data",
        f"{url}/etcd-io/raft/archive/",
        '-C "$WARBLER_SHARED/conformance/etcd-raft"',
        "Missing: Matrix OpenAPI files",
        f"{url}/matrix-org/matrix-spec/archive/",
        '-C "$WARBLER_SHARED/matrix-spec"',
        "Connection refused",
    ):
        assert expected in result.stderr
