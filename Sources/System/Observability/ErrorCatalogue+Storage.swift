import Primitives

/// The catalogue entries for storage failures.
extension ErrorCatalogue {
    /// Errors about the Raft log and the disk.
    static let storage: [Entry] = [
        Entry(
            .logCorrupt,
            "A log entry is corrupt",
            exit: 74,
            """
            An entry in the Raft log failed its integrity check. In a cluster, the node fetches \
            the entry from another node. A single node continues to serve the partition if it has \
            already applied the entry; otherwise the partition is unavailable. The node exits \
            only if it cannot start without the entry, and it changes no data in that case.
            """,
            """
            Check the disk with `dmesg` and `smartctl`. In a cluster, start this node and the \
            other nodes; the repair is automatic. On a single node, run `warbler log verify` to \
            list the corrupt entries, and restore a backup with `warbler restore \
            RECOVERY-FILE --data NEW-DIR`. If you have no backup, stop the node and run \
            `warbler log accept-loss`, which lets you discard the entries permanently. See \
            `warbler guide Failures#repair-a-corrupt-log`.
            """
        ),
        Entry(
            .logTruncated,
            "Durable log entries are missing",
            exit: 74,
            """
            The durability watermark (a file that stores how far the Raft log was written to \
            disk) or the state store shows that log entries existed which are now missing or \
            different. Typical causes are a disk that lost writes and a partly restored data \
            directory. In a cluster, the node fetches the entries from another node. A single \
            node does not start, or does not serve the affected partition. No data was changed.
            """,
            """
            Check the disk with `dmesg` and `smartctl`. In a cluster, the repair is automatic. On \
            a single node, run `warbler log verify` to list the missing entries, and restore a \
            backup with `warbler restore RECOVERY-FILE --data NEW-DIR`. If you have no \
            backup, stop the node and run `warbler log accept-loss`, which lets you continue \
            without the entries. See `warbler guide Failures#repair-a-corrupt-log`.
            """
        ),
        Entry(
            .logSnapshot,
            "A Raft snapshot could not be written",
            """
            The node could not read the rows of a partition, could not read its new Raft snapshot \
            back, or had too little disk space. The node keeps the previous snapshot and the log, \
            so no data is lost. The log grows, and deleted content stays on this node, until a \
            snapshot succeeds. The node tries again within an hour.
            """,
            """
            If the disk is nearly full, add space. A snapshot needs about as much space as the \
            rows of its partition. Otherwise check the disk with `dmesg` and `smartctl`.
            """
        ),
        Entry(
            .logDiverged,
            "The replicas of a partition have different rows or log entries",
            exit: 78,
            """
            The replicas compare digests of their row changes and of their Raft snapshots. The \
            digest of this node differs from that of the majority, or there is no majority for any \
            digest. The cause is faulty hardware or a defect in Warbler. If a majority agrees, the \
            node stops serving the partition and copies it from the other nodes. Otherwise nothing \
            is overwritten, and some nodes may return wrong data. A node also reports this error \
            if the leader contradicts one of its committed log entries. It then stops serving the \
            partition, or exits.
            """,
            """
            Attach the `divergence-*` files in the data directories of all nodes to a defect \
            report, and test the memory of the machine. If there is no majority, first start all \
            nodes. Then run `warbler rebuild` on each node, which compares the rows with the last \
            agreed snapshot and the log. If it reports differences, stop that node and move the \
            `state` directory out of the data directory. The next start rebuilds it. For a \
            contradicted entry, see `warbler guide Failures#nodes-restored-from-disk-images`.
            """
        ),
        Entry(
            .nodeWatermark,
            "The durability watermark is missing or corrupt",
            exit: 74,
            """
            The durability watermark is a file that stores how far the Raft log was written to \
            disk. Without it, the node cannot verify that its log is complete. The log itself may \
            be intact. No data was changed.
            """,
            """
            In a cluster, the repair is automatic. On a single node, run `warbler log verify` to \
            check the log. To continue with the log as it is, run `warbler log accept-loss` and \
            confirm the loss IDs that it lists. The ID `watermark` discards no log entries. If you \
            suspect that entries are missing, restore a backup instead: `warbler restore \
            RECOVERY-FILE --data NEW-DIR`. See `warbler guide Failures#repair-a-corrupt-log`.
            """
        ),
        Entry(
            .logUnreadable,
            "This release cannot decode stored data",
            exit: 74,
            """
            A log entry or a value in the state store is malformed although its checksum is \
            valid. Either a newer release wrote it, or Warbler has a bug. The affected \
            partition is unavailable, and its data is unchanged. The node exits only if it cannot \
            run without that partition.
            """,
            """
            Check the installed release with `warblerd --version`. Install the release that wrote \
            the data, or a newer one (`warbler guide Upgrade`). If the node was not downgraded, \
            keep a copy of the data directory and report the message as a bug.
            """
        ),
        Entry(
            .logUnconfirmed,
            "The data loss was not confirmed",
            """
            `warbler log accept-loss` discards log entries only if you confirm each loss by its \
            ID. An ID was missing or did not match. All losses must be confirmed together, \
            and the message lists them. No data was changed.
            """,
            """
            Run `warbler log verify` to list the loss IDs. Then run \
            `warbler log accept-loss --confirm-loss ID` with all these IDs. The entries are \
            lost permanently, so restore a backup instead if you have one. See \
            `warbler guide Failures#repair-a-corrupt-log`.
            """
        ),
        Entry(
            .logReplicated,
            "Other nodes have copies of the affected log entries",
            """
            `warbler log accept-loss` refused to discard entries, because this node belongs to a \
            cluster and can fetch them from the other nodes. No data was changed.
            """,
            """
            Start this node and the other nodes with `warbler setup`; the repair is automatic. If \
            the other nodes are permanently lost, start this node and run \
            `warbler cluster recover`. If this node cannot start, restore a backup. See \
            `warbler guide Failures#recover-from-quorum-loss`.
            """
        ),
        Entry(
            .logIntact,
            "The log is intact",
            """
            `warbler log accept-loss` found no corrupt or missing log entries, so there is no \
            loss to accept. No data was changed.
            """,
            "Start the node with `warbler setup`."
        ),
        Entry(
            .diskLow,
            "Disk space is low",
            exit: 74,
            """
            The free space is below `storage.reserve_low_bytes`. The node rejects most writes \
            with HTTP status 503, unless a majority of the voters still have free space. \
            Reads, redactions, logouts and deletions still work. A restore drill, an upgrade or \
            `warbler cluster recover` also reports this code if it lacks temporary space.
            """,
            """
            Run `df -h`, and free space on the file system that contains the data directory, or \
            enlarge it. See `warbler guide Disk#free-disk-space` for other ways. \
            Writes resume automatically \
            when the free space is 20% above the limit.
            """
        ),
        Entry(
            .diskCritical,
            "Disk space is critically low",
            """
            The free space is below `storage.reserve_critical_bytes`. The node now also rejects \
            redactions and logouts with HTTP status 503. Reads still work. The node stops if the \
            disk becomes completely full.
            """,
            """
            Free space on the file system that contains the data directory immediately, or enlarge \
            it. See `warbler guide Disk#free-disk-space`. Do not delete database files manually. \
            Redactions and logouts resume automatically when the free space is 20% above this \
            limit.
            """
        ),
        Entry(
            .diskFull,
            "The disk is full",
            exit: 74,
            """
            A database write failed because the file system has no space left (ENOSPC), and the \
            node stopped. No acknowledged write was lost.
            """,
            """
            Run `df -h`, and free space on the file system that contains the data directory, or \
            enlarge it. Do not delete database files manually. Then start the node with \
            `warbler setup`.
            """
        ),
        Entry(
            .previewsUnavailable,
            "URL previews cannot run on this node",
            exit: 78,
            """
            `media.url_previews` is true, but the node cannot parse web pages in its sandbox. \
            Either `xmllint` is not installed, or the kernel or the container runtime does not \
            provide Landlock and seccomp. Warbler never parses a page outside the sandbox.
            """,
            """
            Correct the cause that the message names. On Debian, `xmllint` is in the package \
            libxml2-utils. Alternatively, set `media.url_previews` to false. See \
            `warbler guide Clients#enable-url-previews`.
            """
        ),
        Entry(
            .diskIO,
            "A file operation failed",
            exit: 74,
            """
            The operating system returned an error when Warbler read, wrote or created a file. \
            The message names the file and the error. Typical causes are wrong permissions, a \
            read-only file system and a failing disk.
            """,
            """
            Check that the path exists and that the user that runs Warbler can write to it. Check \
            the disk with `dmesg` and `smartctl`. Then start the node or repeat the command. If \
            the disk has failed, see `warbler guide Nodes#replace-a-failed-node`.
            """
        ),
        Entry(
            .diskStalled,
            "The disk is not responding",
            exit: 74,
            """
            A write of the Raft log to disk did not complete within 20 seconds. The node stopped, \
            and the other nodes take over its partitions. A single node does not stop in this \
            situation; it continues to wait for the disk.
            """,
            """
            Check the disk with `dmesg` and `smartctl`. For network storage, also check the \
            connection and the storage server. Then start the node with `warbler setup`.
            """
        ),
        Entry(
            .diskCorrupt,
            "A database file is corrupt or missing",
            exit: 74,
            """
            A file of the Raft log or of the state store failed its checksum or does not exist. \
            The message names the file if it is known.
            """,
            """
            Check the disk with `dmesg` and `smartctl`, and start the node with `warbler setup`. \
            The node rebuilds a corrupt state store from the log, and fetches corrupt log entries \
            from other nodes. If a single node still fails, run `warbler log verify`, and restore \
            a backup with `warbler restore RECOVERY-FILE --data NEW-DIR`. See \
            `warbler guide Failures#repair-a-corrupt-log`.
            """
        ),
    ]
}
