"""The version that the programs report, the log of a healthy start, and the option that test settings need."""

import json
import os
import re
import signal
import subprocess

import pytest

from harness.eventually import eventually
from harness.node import NotReady, binary
from harness.remote_cli import PUBLIC

pytestmark = [pytest.mark.ci, pytest.mark.timeout(60)]


def test_programs_print_the_same_version_and_commit(context):
    version = re.escape(context.node().start().status()["version"])
    commits = set()
    for program in ("warbler", "warblerd"):
        output = subprocess.run([binary(program), "--version"], capture_output=True, text=True, check=True).stdout
        match = re.fullmatch(rf"{program} {version} \(commit (unknown|[0-9a-f]{{8,}}(?:-dirty)?)\)\n", output)
        assert match, output
        commits.add(match[1])
    assert len(commits) == 1, commits


def test_first_start_and_restart_log_no_warning(context):
    # A key command and a login page avoid the warnings about the root key's location and about MFA.
    node = context.node(settings={"server": PUBLIC, "logging": {"format": "json"}})
    node.settings["keys"] = {"provider": "exec", "command": ["cat", str(node.key)]}
    node.write_config()
    node.start().stop()
    node.start().stop()

    lines = [json.loads(line) for line in node.log_text().splitlines()]
    assert [line["message"] for line in lines].count("ready") == 2
    # Thumbnails depend on the packages and the kernel of the machine that runs the test.
    warnings = [
        line
        for line in lines
        if line["level"] not in ("info", "notice") and line["message"] != "thumbnails are disabled"
    ]
    assert warnings == []


def test_testing_settings_need_the_start_option(context):
    del os.environ["WARBLER_ALLOW_TESTING_SETTINGS"]
    node = context.node().start()
    node.settings = {"testing": {"backup_day_seconds": 1}}
    node.write_config()
    node.process.send_signal(signal.SIGHUP)
    eventually(lambda: "configuration reload failed" in node.log_text(), "the reload is refused")
    node.stop()

    with pytest.raises(NotReady) as refusal:
        node.start()
    assert refusal.value.status == 78
    last_line = node.log_text().splitlines()[-1]
    assert last_line.startswith("testing.backup_day_seconds: ") and "--allow-testing-settings" in last_line
    # Upgrades rely on this check before they restart a node.
    check = node.cli("config", "check", str(node.config), check=False)
    assert check.returncode == 78 and last_line in check.stderr

    node.flags = ["--allow-testing-settings"]
    node.start()
