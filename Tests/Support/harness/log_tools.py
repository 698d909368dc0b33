"""The offline `warbler log` commands."""

import json


def run_log_command(node, *arguments, status):
    """Runs `warbler log`, checks its exit status and returns the completed process."""
    result = node.cli("log", *arguments, "--config", str(node.config), check=False, timeout=120)
    message = f"{arguments} exited with status {result.returncode}\n{result.stdout}{result.stderr}"
    assert result.returncode == status, message
    return result


def verify_log(node, status):
    """Returns the report of `warbler log verify`, which must exit with `status`."""
    return json.loads(run_log_command(node, "verify", "--json", status=status).stdout)
