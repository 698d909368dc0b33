"""Settings that make Raft snapshots frequent, and a function that waits for them."""

from .eventually import eventually

#: Settings with which a partition takes a snapshot a second after any change and truncates its log without waiting.
SHORT_SNAPSHOTS = {
    "testing": {"snapshot_log_bytes": 16_384, "snapshot_interval_seconds": 1, "truncation_wait_seconds": 0},
}
#: How long one of three nodes can wait for its turn to compact, with the default snapshot interval.
TURN_WAIT_SECONDS = 40


def data_partitions(node):
    """Returns the status of the node's data partitions, by number."""
    numbered = (one for one in node.status()["partitions"] if one["partition"].isdigit())
    return {int(one["partition"]): one for one in numbered if one["partition"] != "0"}


def control_and_audit(node):
    """Returns the status of the node's control and audit partitions, by name."""
    return {one["partition"]: one for one in node.status()["partitions"] if one["partition"] in ("0", "audit")}


def is_idle(partition):
    """Returns whether the status shows a compacted log with only the entry that seals the latest snapshot."""
    return partition["compacted_index"] == partition["snapshot_index"] == partition["last_index"] - 1 > 0


def await_snapshots(node, seconds=120, earlier=None, partitions=data_partitions):
    """Waits until every entry that the node has now is in a Raft snapshot and has left the node's disk.

    The node needs a short `testing.snapshot_interval_seconds`. Returns the status of its `partitions`.
    With `earlier`, a previous result of `partitions`, the function waits only for the entries of that time.
    """
    ends = {number: one["last_index"] for number, one in (earlier or partitions(node)).items()}

    def is_done(one, end):
        return is_idle(one) or one["compacted_index"] >= end

    return eventually(
        lambda: partitions(node),
        "every partition is truncated and compacted",
        seconds,
        until=lambda seen: all(number in seen and is_done(seen[number], end) for number, end in ends.items()),
        interval=0.2,
    )


def stop_after_compactions(node):
    """Stops a node so that its next start has no compaction to finish, which would read every table of the log.

    With a short snapshot interval, any background write causes another compaction. The node therefore first runs
    with the default interval.
    """
    node.stop()
    settings, node.settings = node.settings, {**node.settings, "testing": {}}
    node.write_config()
    node.start()
    eventually(
        lambda: {**data_partitions(node), **control_and_audit(node)},
        "every truncated entry has left the disk",
        until=lambda seen: all(status["compacted_index"] == status["snapshot_index"] for status in seen.values()),
    )
    node.stop()
    node.settings = settings
    node.write_config()
