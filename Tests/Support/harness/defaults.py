"""The node settings and the password that many tests share."""

from .remote_cli import PUBLIC

FEW = {"partitions": {"count": 8}}
REMOTE_ADMIN_SETTINGS = {**FEW, "server": PUBLIC}
SELF_DEACTIVATION = {"permissions": {"close_own_account": "all"}}
PASSWORD = "correct horse battery"
