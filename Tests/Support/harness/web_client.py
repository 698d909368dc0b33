"""A small web client that replaces Element Web. It signs in by OAuth, then shows `#user` and `#rooms li`."""

from pathlib import Path

DIRECTORY = Path(__file__).resolve().parents[1] / "clients" / "web"
#: Browsers resolve this name to the loopback interface.
HOST = "app.localhost"


def url(port, scheme="http"):
    """Returns the URL of the client on a node's port."""
    return f"{scheme}://{HOST}:{port}"


def settings(port, scheme="http", directory=DIRECTORY):
    """Returns the settings with which a node serves the client. The node also needs a public URL."""
    return {"web_client": {"url": url(port, scheme), "directory": str(directory)}}
