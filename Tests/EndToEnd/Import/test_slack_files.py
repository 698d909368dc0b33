"""The download of Slack's files from a server on loopback."""

import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness.team_chat import Conversion, pack, slack_export, slack_message, subjects

TOKEN = "xoxe-12-34-abcdef"
LATENCY_SECONDS = 0.2


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        name, _, query = self.path[1:].partition("?")
        self.server.requests.append(name)
        time.sleep(LATENCY_SECONDS)
        faults = self.server.faults.get(name)
        status, headers = faults.pop(0) if faults else (200 if query == f"t={TOKEN}" else 403, {})
        self.send_response(status)
        for header in ({"Content-Length": len(name)} | headers).items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(name.encode())

    def log_message(self, *_):
        pass


class Slack(ThreadingHTTPServer):
    """A slow file server. A file contains its ID, and `faults` lists the first responses for an ID."""

    request_queue_size = 16

    def __init__(self, context):
        super().__init__(("127.0.0.1", 0), Handler)
        self.origin, self.folder = f"http://127.0.0.1:{self.server_port}", context.scratch / "files"
        self.requests, self.faults = [], {}
        threading.Thread(target=self.serve_forever, daemon=True).start()
        context.cleanup.callback(self.server_close)
        context.cleanup.callback(self.shutdown)

    def url(self, name):
        return f"{self.origin}/{name}?t={TOKEN}"

    def convert(self, urls, *options):
        files = [{"id": name, "mode": "hosted", "size": 99, "url_private": url} for name, url in urls.items()]
        messages = [slack_message(second, f"<{self.url('F0')}>", files=files) for second in (1, 2)]
        path = pack(self.folder.with_name("slack.zip"), slack_export(*messages))
        conversion = Conversion("slack", path, "--files", self.folder, "--file-origin", self.origin, *options)
        assert TOKEN not in conversion.done.stderr and TOKEN.encode() not in conversion.path.read_bytes()
        return conversion


def contents(conversion):
    return [record["data"].decode() for record in conversion.records("media")]


def test_files_are_downloaded_only_on_request_and_only_from_slack(context):
    slack, other = Slack(context), Slack(context)
    urls = {name: slack.url(name) for name in ("F1", "BUSY", "CUT", "MOVED", "GONE", "../escaped")}
    urls |= {"OTHER": other.url("F1"), "LOCAL": "file:///etc/passwd", "USER": f"{slack.origin}@{other.url('F1')[7:]}"}
    slack.faults = {
        "BUSY": [(429, {"Retry-After": 1})],
        "CUT": [(200, {"Content-Length": 99})],
        "MOVED": [(302, {"Location": slack.url("TARGET")})],
        "GONE": [(404, {})] * 2,
    }
    slack.folder.mkdir()
    assert contents(slack.convert(urls)) == slack.requests == []
    conversion = slack.convert(urls, "--download")
    assert contents(conversion) == ["F1", "BUSY", "CUT", "TARGET"]
    assert len(subjects(conversion.records("note"), "file is not available")) == 2 * 5
    assert other.requests == [] and slack.requests.count("F1") == 1
    assert not (context.scratch / "escaped").exists()


def test_login_page_and_redirect_to_another_host_are_failures(context):
    slack, other = Slack(context), Slack(context)
    slack.faults = {"F1": [(200, {"Content-Type": "text/html"})], "F2": [(302, {"Location": other.url("F2")})]}
    error = slack.convert({name: slack.url(name) for name in slack.faults}, "--download").error()
    assert "Cannot download 2 of the files" in error and "refused the export's token" in error
    assert other.requests == list(slack.folder.iterdir()) == []


def test_outage_stops_the_download_and_the_next_run_continues(context):
    slack = Slack(context)
    urls = {f"F{number}": slack.url(f"F{number}") for number in range(40)}
    slack.faults = {name: [(503, {})] * 3 for name in list(urls)[1:]}
    assert "2020-09-13.json, message 1: HTTP status 503" in slack.convert(urls, "--download").error()
    assert [file.name for file in slack.folder.iterdir()] == ["F0"] and "F39" not in slack.requests
    slack.faults = {}
    assert contents(slack.convert(urls, "--download")) == list(urls)
    assert slack.requests.count("F0") == 1
