import Primitives

/// The catalogue entries for cluster operations.
extension ErrorCatalogue {
    /// Errors about quorum, cluster membership and joining a cluster.
    static let cluster: [Entry] = [
        Entry(
            .clusterQuorum,
            "The cluster has no quorum, or the operation would cause it to lose quorum",
            """
            Every write and every membership change needs a quorum, which is a majority of the \
            voting nodes. A node that cannot reach a quorum cannot write. After \
            `cluster.max_auth_staleness_seconds`, it also rejects authenticated reads until the \
            quorum returns. Cluster commands also report this code if the nodes that are currently \
            running do not allow the operation; the message gives the reason.
            """,
            """
            Run `warbler cluster status`. The likely cause is a network partition, so check that \
            the nodes can reach each other on the cluster port (8449 by default). Start the nodes \
            that are down. Service resumes automatically. If the address of a node has changed, \
            run `warbler cluster address HOST` on that node. If a majority of the nodes is \
            permanently lost and switched off, run `warbler cluster recover` on a remaining node. \
            See `warbler guide Failures#recover-from-quorum-loss`.
            """
        ),
        Entry(
            .clusterSplit,
            "Nodes that a recovery or a restore excludes are still running",
            exit: 78,
            """
            A quorum loss recovery creates a new cluster. If the other nodes were only unreachable, \
            they continue as a second cluster (a split brain), and the data of the two clusters \
            cannot be merged. `warbler cluster recover` reports this code if it finds evidence that \
            the other nodes ran after this node lost contact. Both sides log it if they reach each \
            other after a recovery or a restore, or meet in a backup target. A restored server \
            cannot take a target over while the original uses it.
            """,
            """
            Before a recovery, repair the network instead. If the other nodes are switched off, \
            restore the newer backup, or repeat the command with --force to accept the loss. \
            Afterwards, stop the nodes of one cluster and add them to the other \
            cluster as new nodes. See `warbler guide Failures#recover-from-quorum-loss`.
            """
        ),
        Entry(
            .clusterVoter,
            "The only voting node has lost data",
            exit: 74,
            """
            In a two-node cluster, one node votes and the other node only keeps a copy. This node \
            is the voter, and its log is truncated or was rolled back. Failover is not automatic, \
            because the other node cannot verify that it has the latest writes.
            """,
            """
            On the other node, run `warbler cluster recover` to see up to which time its data is \
            complete. Then confirm the recovery as the command describes. After the recovery, delete \
            the data on this machine with `warbler setup --uninstall --purge`, and add the machine \
            again with `warbler cluster add NAME`. See \
            `warbler guide Failures#recover-from-quorum-loss`.
            """
        ),
        Entry(
            .clusterPlacement,
            "The nodes cannot meet the placement policy",
            """
            The survival goal `zone` needs nodes in three zones of the home region, and the goal \
            `region` needs nodes in three regions. The cluster refuses a policy that its nodes \
            cannot meet, and the removal of a running node that the policy needs.
            """,
            """
            Run `warbler cluster status` to see the region and zone of each node. A node reports \
            `cluster.region` and `cluster.zone` a few seconds after it starts. Add the missing \
            nodes, or choose another policy with `warbler cluster placement`. See \
            `warbler guide Regions#set-the-placement-policy`.
            """
        ),
        Entry(
            .clusterMedia,
            "Media files are not yet replicated to the other nodes",
            """
            The node that you want to stop or remove may have the only copy of some uploaded \
            files. This is normal shortly after a node has joined, because a new node receives \
            the log first and the media files afterwards.
            """,
            """
            Run `warbler cluster status` to see how many files each node lacks, and try again \
            when no files are missing. Start any node that is down, and free space on any full \
            disk. If the node to be removed will never start again, run \
            `warbler cluster remove NAME --force`; files that exist only on that node are lost.
            """
        ),
        Entry(
            .clusterUpgrade,
            "The upgrade cannot be finalized",
            """
            Finalization requires that every node is running the new release and that a backup is \
            up to date. The message names the node or the condition that is missing. The feature \
            level of the cluster is unchanged.
            """,
            """
            Start or upgrade the node, or remove it with `warbler cluster remove` if it is \
            permanently lost. Check the backups with `warbler backup status`, or pass \
            `--without-backup`. Then run `warbler cluster finalize` again.
            """
        ),
        Entry(
            .clusterAddress,
            "The cluster address of a node is unknown or invalid",
            exit: 64,
            """
            Each node needs an address at which the other nodes can reach it. This machine has \
            several addresses or only a loopback address, or the address or node name that you \
            gave cannot be used. The message gives the reason.
            """,
            """
            When you add the second node of a cluster, specify the address of the existing node: \
            `warbler cluster add NAME --address HOST`. To change the address of a cluster member, \
            run `warbler cluster address HOST` on that member. See \
            `warbler guide Nodes#change-the-address-of-a-node`.
            """
        ),
        Entry(
            .joinToken,
            "The join token is malformed",
            exit: 64,
            """
            The value of `--join` is not a valid join token. It was probably truncated or changed \
            when it was copied.
            """,
            "Copy the complete command that `warbler cluster add NAME` printed, and run it again."
        ),
        Entry(
            .joinAddress,
            "The address of the joining node is invalid",
            exit: 64,
            """
            The address at which the other nodes should reach this machine must be a host name, \
            an IPv4 address or an IPv6 address, with an optional port.
            """,
            """
            Correct the address in `warbler setup --join TOKEN --address HOST`. If you omit \
            `--address`, the cluster uses the address from which this machine connects.
            """
        ),
        Entry(
            .joinData,
            "The data directory of the joining node is not empty",
            exit: 78,
            """
            A node can join a cluster only if its data directory is empty or was left by a removed \
            node. This directory contains the data of a standalone server, of another cluster, or \
            of a cluster that was later restored or recovered without this node. No data was \
            changed.
            """,
            """
            Add `--data DIR` to the join command to use another directory. If you no longer need \
            the existing data, delete it with `warbler setup --uninstall --purge`, which also \
            deletes the configuration and the root key. Then run the join command again.
            """
        ),
        Entry(
            .joinUnreachable,
            "The cluster cannot be reached",
            exit: 75,
            """
            The joining node could not connect to the cluster member at the address in the join \
            token, or the server at that address is not the member that created the token. This \
            code is also reported if the cluster cannot add a node yet, for example because it \
            has no leader.
            """,
            """
            Run `warbler status` on the member to check that it is running. Check that the \
            firewall allows connections to the address and port in the message. If the address is \
            wrong, run `warbler cluster address HOST` on the member, and create a new token with \
            `warbler cluster add NAME`.
            """
        ),
        Entry(
            .joinRefused,
            "The cluster rejected the join request",
            exit: 77,
            """
            The join token is already used, revoked or expired. This code is also reported if the \
            cluster cannot connect back to this machine. The message gives the reason. A join \
            token is valid for one node and for 24 hours.
            """,
            """
            If the token is no longer valid, create a new one with `warbler cluster add NAME` on \
            a member. If the cluster cannot connect to this machine, open the port that the \
            message names, or add `--address HOST` to the join command. Otherwise, run \
            `warbler cluster status` on a member. See `warbler guide Nodes#add-a-node`.
            """
        ),
        Entry(
            .joinInterrupted,
            "An attempt to join a cluster was interrupted",
            exit: 78,
            "The data directory is only partly initialised, so the node cannot start.",
            """
            Run the same `warbler setup --join TOKEN` command again to complete the join. This \
            works even if the token has expired since the first attempt.
            """
        ),
    ]
}
