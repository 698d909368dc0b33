"""An rclone remote as a backup target."""

import os
import subprocess

from .eventually import eventually
from .node import free_port
from .prerequisites import program
from .wire import is_listening


def configure_remote(context, **settings):
    """Writes an rclone configuration with one remote, for the commands that the test runs."""
    program("rclone")
    file = context.scratch / "rclone.conf"
    lines = [f"{name} = {value}" for name, value in settings.items()]
    file.write_text("\n".join(["[away]", *lines]) + "\n")
    os.environ["RCLONE_CONFIG"] = str(file)


def serve_webdav(context, directory):
    """Serves a directory over WebDAV as the remote `away`, and returns the server's process."""
    port = free_port()
    configure_remote(context, type="webdav", url=f"http://127.0.0.1:{port}")
    directory.mkdir(exist_ok=True)
    # Without any cache, the server reads a directory again for each file that it lists.
    command = ["rclone", "serve", "webdav", directory, "--addr", f"127.0.0.1:{port}", "--dir-cache-time", "200ms"]
    server = context.cleanup.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
    context.cleanup.callback(server.kill)
    wait_for_port(server, port, "the WebDAV server")
    return server


def wait_for_port(process, port, what):
    """Waits until the port is open, and fails if the process exits first."""
    def listens():
        assert process.poll() is None, f"{what} has exited"
        return is_listening(port)

    eventually(listens, f"{what} listens", 30)
