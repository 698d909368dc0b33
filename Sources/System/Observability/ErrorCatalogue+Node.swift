import Primitives

/// The catalogue entries for starting and running a node.
extension ErrorCatalogue {
    /// Errors about the start of a node, its data directory and its clock.
    static let node: [Entry] = [
        Entry(
            .nodeLocked,
            "The data directory is in use",
            exit: 75,
            """
            Another process has locked the data directory. Only one `warblerd` can use a data \
            directory at a time. `warbler log accept-loss` also reports this code while the node \
            is running, and `warbler migrate` reports it while any node of the cluster is running.
            """,
            """
            Stop the running node with `warbler setup --stop` and try again. If no node is \
            running, wait for any restore, join or offline command, such as `warbler log verify`, \
            to finish. To run a second node on this machine, give it its own data directory.
            """
        ),
        Entry(
            .nodeEmpty,
            "The data directory is empty",
            exit: 78,
            """
            The data directory has never been initialised, its disk is not mounted, or its data is \
            lost. The node does not start, because a new server without any accounts or rooms \
            would answer clients in place of the real one.
            """,
            """
            If the directory should contain data, mount its disk and start the node. If the data \
            is lost, replace the node (`warbler guide Nodes#replace-a-failed-node`) or restore a \
            backup (`warbler guide Restore`). To create a new, empty server deliberately, run \
            `warblerd --init` with the node's configuration file, as the user that runs the node.
            """
        ),
        Entry(
            .nodeName,
            "The server name does not match the data directory",
            exit: 78,
            """
            `server.name` differs from the name with which the data directory was created, or the \
            file `identity`, which stores that name, is missing or corrupt. The server name is \
            part of every user ID and cannot be changed.
            """,
            """
            Set `server.name` to the original name, which the message shows. If the file \
            `identity` is missing or corrupt, restore it from a copy of the data directory. To \
            use another name, create a new server in new directories (`warbler guide Install`).
            """
        ),
        Entry(
            .nodePartitions,
            "The partition count does not match the data directory",
            exit: 78,
            """
            `partitions.count` differs from the value with which the data directory was created. \
            Rooms and accounts are distributed over the partitions, so the count cannot be \
            changed after the first start.
            """,
            """
            Run `warbler config set FILE partitions.count=N`, where FILE is the configuration \
            file and N is the original count from the message. Then start the node.
            """
        ),
        Entry(
            .nodeBench,
            "Benchmark data and production data cannot be mixed",
            exit: 78,
            """
            The data directory or backup was created in a different mode from the one in which \
            `warblerd` is running. Data that was written with `--bench` is exempt from limits, so a \
            normal start rejects it. A benchmark run also rejects normal data.
            """,
            """
            Start `warblerd` in the mode that created the data, or use an empty data directory: \
            `warbler setup --data DIR`.
            """
        ),
        Entry(
            .nodeVersion,
            "This release does not support the data format",
            exit: 78,
            """
            The data directory, a key ring or a log entry is intact, but has a format or a feature \
            level that this release does not support. Usually an older release was started after \
            an upgrade was finalized. The node stops without discarding or repairing any data. \
            The message names the file or the log entry.
            """,
            """
            Check the installed release with `warblerd --version`. Install the release that the \
            other nodes run, or that last ran on this data directory, and start the node. If \
            the message asks for a migration, run `warbler migrate`. See `warbler guide Upgrade`.
            """
        ),
        Entry(
            .nodeFenced,
            "The cluster has continued without this node's region",
            exit: 78,
            """
            An administrator ran `warbler cluster recover --region` for this node's region. The \
            node may have writes that the cluster has discarded, so it cannot rejoin. It keeps its \
            data and keys.
            """,
            """
            If you do not need the discarded writes, run `warbler setup --uninstall --purge`, and \
            add the machine as a new node. See `warbler guide Failures#recover-from-region-loss`.
            """
        ),
        Entry(
            .nodeRemoved,
            "This node was removed from the cluster",
            exit: 78,
            """
            An administrator removed this node with `warbler cluster remove`. The node has \
            destroyed its key rings, so its data directory can no longer be decrypted.
            """,
            """
            No action is needed if the removal was intended. To add the machine again, run \
            `warbler cluster add NAME` on a cluster member, and run the printed command on this \
            machine. You do not need to empty the data directory, because joining deletes the data \
            of a removed node. See `warbler guide Nodes#add-a-node`.
            """
        ),
        Entry(
            .nodePeers,
            "The list of cluster members cannot be read",
            exit: 78,
            """
            The file `peers` in the data directory lists the nodes of the cluster and their \
            addresses. The file is corrupt or was written by an incompatible release. No data was \
            changed.
            """,
            """
            Restore the file from a copy of this node's data directory. If you have no copy, \
            replace the node. See `warbler guide Nodes#replace-a-failed-node`.
            """
        ),
        Entry(
            .nodeTampered,
            "The data directory failed authentication",
            exit: 78,
            """
            The file that the message names was modified, added, deleted or replaced by an older \
            copy. The cause is a disk fault, a partial restore of the directory, or an attacker \
            who can write to the data volume.
            """,
            """
            Check who can write to the data volume. If you have the file as the node last wrote \
            it, put it back. Otherwise, replace the node \
            (`warbler guide Nodes#replace-a-failed-node`) or restore a backup \
            (`warbler guide Restore`).
            """
        ),
        Entry(
            .nodeReplay,
            "The node is still starting",
            """
            The node is opening its databases and replaying recent log entries. It rejects client \
            requests and most commands until the replay is complete.
            """,
            """
            Wait and try again. `warbler status` and the metric \
            `warbler_replay_entries_remaining` show the progress. If the status shows \
            `no_quorum`, see `warbler explain E-CLUSTER-QUORUM`.
            """
        ),
        Entry(
            .nodeStalled,
            "The watchdog stopped an unresponsive node",
            exit: 74,
            """
            The thread that runs all partitions made no progress for 20 seconds. The node stopped, \
            and the other nodes take over its partitions. The log message names the write \
            operation (`command`) that was running and the account that requested it.
            """,
            """
            Start the node with `warbler setup`. If the log message names an account, lock it with \
            `warbler user lock NAME` so that it cannot repeat the request, and report the message \
            as a bug. The user did not necessarily intend any harm. If it names no command, check \
            `dmesg` for disk errors.
            """
        ),
        Entry(
            .nodeRollback,
            "The data directory was rolled back to an older copy",
            exit: 74,
            """
            The data directory is older than the state that this node previously reported to the \
            other nodes. Either the directory was restored from an old copy, such as a virtual \
            machine snapshot, or a second process is running on a copy of it. The node may have \
            lost writes that it acknowledged, so its next start discards the local data and \
            fetches it from the other nodes.
            """,
            """
            Stop any second process that runs on a copy of the data directory. Then start this \
            node with `warbler setup`. Do not delete any files. If this node was the only voter, \
            the next start reports E-CLUSTER-VOTER.
            """
        ),
        Entry(
            .nodeStart,
            "The node failed with an unexpected error",
            exit: 74,
            """
            The node could not start or continue because of an error that has no code of its own. \
            The message contains the error.
            """,
            """
            Read the log with `warbler setup --logs`, and start the node with `warbler setup`. If \
            the error occurs again, keep a copy of the data directory and report the message as a \
            bug.
            """
        ),
        Entry(
            .clockBehindLog,
            "The system clock is behind the newest log entry",
            """
            The newest log entry has a timestamp in the future. Either the system clock is behind \
            now, or it was ahead when the entry was written. The node continues to run and events \
            stay in order, but their timestamps may be wrong.
            """,
            """
            Compare `date -u` with a reliable clock. If the system clock is wrong, synchronise it \
            with NTP, for example with `timedatectl set-ntp true`. If it is correct, no action is \
            needed.
            """
        ),
        Entry(
            .clockSkew,
            "The clocks of the nodes differ too much",
            """
            The clock of one node differs from the other clocks by more than 500 ms. A node \
            rejects messages from another node whose timestamps are that far in the future. A node \
            that detects that its own clock is wrong uses the time of the majority instead.
            """,
            """
            Run `date -u` on every node to find the wrong clock. Synchronise all clocks with NTP, \
            for example with `timedatectl set-ntp true`. No restart is needed. See \
            `warbler guide Architecture#clocks`.
            """
        ),
    ]
}
