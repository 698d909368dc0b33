"""The progress of a rolling upgrade."""


MARKER_PATH = "/_warbler/test/v1/marker"


def wait_for_upgrade(cluster, **fields):
    """Waits until every running node reports these fields of the upgrade."""
    for node in cluster.running():
        cluster.wait_until(lambda status: fields.items() <= status["upgrade"].items(), node)
