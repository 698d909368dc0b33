/// The entries of the runbook. Each says what a Prometheus alert means and how to respond.
///
/// A line that begins with a number is a step. The generated page turns cited guides, error codes
/// and the names of other alerts into links.
enum Runbook {
    // MARK: Cluster

    static let nodeDown = """
        Prometheus cannot read the metrics of a node. The cluster continues to work while it has a \
        quorum.

        1. Run `warbler cluster status` on another node. If the node is up, check \
        `metrics.listen`, the firewall and the IP rules (`warbler guide Monitor#collect-metrics`).
        2. Otherwise, read the node's log (`warbler guide Monitor#collect-logs`), and run `warbler \
        explain` with the last error code.
        3. Start the node, or replace it (`warbler guide Nodes#replace-a-failed-node`) if its \
        machine or disk is lost.
        """

    static let nodeDegraded = """
        The node is running, but its peers serve clients better. The node reports that it is not \
        ready, and it does not count towards the failure tolerance. Do not stop another node now.

        1. Run `warbler cluster status` on another node to see the cause.
        2. For a slow disk, continue as for WarblerSlowDisk. For a stalled process, check the CPU \
        limit and swapping. For a slow network, look for packet loss. For a directory or a \
        service, `warbler status` on the node names the resource. Other causes have their own alerts.

        The node returns to service by itself.
        """

    static let nodeNotReady = """
        The node is running, but a load balancer sends it no requests. Request `/readyz` from the \
        node, and look up the reason in the response \
        (`warbler guide Monitor#check-health-and-readiness`).
        """

    static let quorumLost = """
        No node reaches a majority of the voters of every partition, or Prometheus reaches no node \
        at all. Users cannot write to the affected partitions.

        1. Run `warbler cluster status` on a running node to see which nodes are down.
        2. Start those nodes or repair the network. The cluster then recovers by itself. If a \
        whole region is unreachable, see `warbler guide Regions#work-during-a-network-cut`.
        3. If the nodes are lost permanently, recover from the quorum loss \
        (`warbler guide Failures#recover-from-quorum-loss`).
        """

    static let noFailureTolerance = """
        The next node failure can cause a quorum loss. Do not stop or upgrade a node now. Run \
        `warbler cluster status`, and follow the next step that it shows. The alert does not apply \
        to clusters of one or two nodes, which never tolerate a failure.
        """

    static let peerUnreachable = """
        A node has no connection to another node. If both nodes are running, check the network and \
        the firewall rules for the peer port (`warbler guide Network#ports-and-firewalls`). \
        `warbler cluster status` names the broken link.
        """

    static let replicaLagging = """
        A node lacks more than 10,000 committed log entries. That is normal for a node that has \
        just joined or was down, as long as the lag in `warbler cluster status` decreases. If the \
        lag grows, check the node's disk latency, CPU load and network bandwidth.
        """

    static let frequentLeaderChanges = """
        Leadership moved more than five times per partition in 15 minutes. Each change delays \
        writes briefly. Look for a node that restarts repeatedly, for packet loss between nodes, \
        and for `E-DISK-STALLED` or `E-CLOCK-SKEW` in the logs.
        """

    static let survivalGoalNotMet = """
        The placement of the replicas does not survive the failure that the placement policy \
        names. Run `warbler cluster placement`, and resolve the problems that it lists.
        """

    static let splitBrain = """
        Nodes that a quorum loss recovery excluded are running again, so two clusters may accept \
        different writes. Stop one of the two clusters at once, as E-CLUSTER-SPLIT describes.
        """

    static let clockSkew = """
        The node's clock differs from the majority by more than 500 ms, so the node leads no \
        partitions. Run `timedatectl` on the node, and repair its time synchronisation. See \
        E-CLOCK-SKEW. The measurement needs three running nodes.
        """

    // MARK: Storage

    static let diskFilling = """
        More than 60 % of the disk is used, and the growth of the last six hours would fill it \
        within three days. Run `warbler status` to see what uses the space, and continue as for \
        WarblerDiskSpaceLow.
        """

    static let diskSpaceLow = """
        The file system of the data directory is nearly full. Every node stores similar amounts of \
        data, so check the other nodes too.

        1. Enlarge the disk, or delete files that do not belong to Warbler. Never delete files in \
        the data directory.
        2. Delete old messages or files, or move to larger nodes (`warbler guide Disk`).
        3. Run `warbler backup status`. A stalled backup delays the truncation of the log.
        """

    static let diskFull = """
        Free space is below `storage.reserve_low_bytes`. A node with more space takes over as \
        leader. If no such node exists, the server rejects most writes. Below the critical reserve, \
        a node that no quorum needs pauses its replication. Free space at once, as for WarblerDiskSpaceLow. The node then resumes \
        by itself.
        """

    static let slowDisk = """
        More than 1 % of the synchronous log writes take longer than 500 ms. Check the disk with \
        `iostat -x` and `dmesg`. Look for other programs that use the disk, and for an exhausted \
        I/O quota of a cloud volume. Replace the node \
        (`warbler guide Nodes#replace-a-failed-node`) if its disk is failing.
        """

    static let partitionUnavailable = """
        The node's copy of a partition is corrupt or unreadable. `warbler status` names the \
        partition. Repair the log (`warbler guide Failures#repair-a-corrupt-log`), and check the \
        disk.
        """

    static let replicaDiverged = """
        The node's copy of a partition differs from the other copies, and has not been repaired. A \
        repair needs a majority of replicas that agree, and nothing is overwritten without one. \
        Start all nodes that are down. If the alert remains, follow E-LOG-DIVERGED.
        """

    static let replicaRepaired = """
        The node has replaced a diverged replica with the majority's data. The cause is faulty \
        hardware, tampering or a bug. Check the node's memory and disk, and report a bug with the \
        files `divergence-*` from the data directories of all nodes.
        """

    static let raftSnapshotFailed = """
        The node does not truncate the affected logs, so its disk usage grows. Find E-LOG-SNAPSHOT \
        or E-LOG-DIVERGED in the node's log, and follow the remedy.
        """

    static let mediaFilesMissing = """
        The node has not finished copying uploaded files from the other nodes. A new node can need \
        hours for that. If the number in `warbler cluster status` does not decrease, check the \
        node's free disk space and its connections. Do not remove a node until no files are \
        missing.
        """

    static let mediaFilesLost = """
        No node has an intact copy of some uploaded files, so users cannot download them. Check \
        the disks of all nodes, and run `warbler backup status`. A backup may still contain the \
        files.
        """

    static let mediaStoreFailing = """
        A node cannot reach the media store or move files. Downloads of uncached files may fail, \
        and new files accumulate on the disks. Run `warbler media store status`, and correct the \
        error (`warbler guide Disk#use-a-media-store`).
        """

    static let mediaStoreDamaged = """
        An object in the media store is missing or corrupt, or was replaced from a cache in the \
        last 15 minutes. Run `warbler media store repair`. Then check the storage server's disks, \
        its expiry rules and its access log.
        """

    // MARK: Backups

    static let backupMissing = """
        No backup target is configured. That is the case after an installation and after a \
        restore. Replication does not protect against the loss of all nodes or against a mistake. \
        Start a backup (`warbler guide BackUp`), or run `warbler backup resume` after a restore.
        """

    static let backupStalled = """
        The backup fails, or the target lacks entries that are more than five minutes old. A \
        restore would lose the data since then. Run `warbler backup status` to see the error, and \
        repair the target (`warbler guide BackUp#if-it-fails`). The backup then resumes by itself.
        """

    static let backupFilesLagging = """
        An uploaded file has waited for its backup for more than an hour. A restore would lack \
        that file. Run `warbler backup status`. If the number of pending files does not fall, \
        check the bandwidth to the target, and start any node that is down, because it may have \
        the only copy.
        """

    static let backupNotRunning = """
        A backup target is configured, but no node that Prometheus reads is uploading to it. The \
        leader of partition 0 runs the backup. Run `warbler cluster status` to check the quorum, \
        and check that Prometheus reads every node.
        """

    static let backupDamaged = """
        Files in the target are missing or corrupt, and the server could not upload them again. \
        Some earlier points in time cannot be restored. Check the target's storage, and follow \
        E-BACKUP-DAMAGED. The alert resolves when the damaged files expire.
        """

    static let restoreDrillFailed = """
        The backup may not be restorable. Run `warbler backup report` to see the error, and follow \
        E-BACKUP-DRILL. Then run `warbler backup drill`. The alert resolves when a drill passes.
        """

    static let restoreDrillOverdue = """
        The target has had no restore drill for 15 days, or none since the backup started six \
        hours ago. Drills normally run every week. Run `warbler backup status` to see what \
        prevents them, and then run `warbler backup drill`.
        """

    // MARK: Clients

    static let highErrorRate = """
        The node answers client requests with server errors. Status 503 usually means a lost \
        quorum, a full disk or an overloaded node, so check the other alerts first. For status \
        500, search the node's log for `request failed`.
        """

    static let slowCommits = """
        More than 1 % of the writes take longer than 2.5 seconds. In the cluster dashboard, \
        compare the log sync latency, the round-trip times and the CPU usage of all nodes. A write \
        waits for the leader and for a majority of the voters, so the cause can be on another \
        node.
        """

    static let fileDescriptorsLow = """
        The node uses more than 80 % of its file descriptors. Each client connection needs one. \
        Compare `warbler_http_connections` with the number of users. If the load is legitimate, \
        raise the limit of the process (`LimitNOFILE` under systemd) and restart the node.
        """

    static let connectionsRefused = """
        The node keeps refusing connections. The log message `connection limit reached` names an \
        address and the limit. If the address is yours, add it to `network.office_networks` or \
        raise the limit. If it is your reverse proxy, add it to `network.trusted_proxies`. \
        Otherwise, block it in your firewall.
        """

    static let integrationFailing = """
        Deliveries to a bridge or an outgoing webhook keep failing. Matrix clients still work, but \
        the receiver gets no messages.

        1. Run `warbler integration list`, and find the integration whose `HEALTH` is `failing`.
        2. Run `warbler integration show NAME`. The line `failure` gives the cause.
        3. Repair the receiver. If the repair takes long, run `warbler integration pause NAME`.
        4. If the state is `paused`, run `warbler integration resume NAME` before you start the \
        receiver. The server also pauses an outgoing webhook after 24 hours of failures.
        5. If events were set aside, run `warbler integration resend NAME`.

        The receiver then gets the missed events, unless they have expired.
        """

    // MARK: Security

    static let certificateExpiring = """
        Clients cannot connect after the certificate has expired. Renew the certificate on this \
        node (`warbler guide Network#terminate-tls-on-the-node`). Warbler cannot see the \
        certificate of a reverse proxy, so monitor that certificate separately.
        """

    static let manyLoginFailures = """
        An attacker may be guessing passwords, or a client may be repeating an old password. \
        Search the audit log for failed logins (`warbler guide AuditLog#search-the-audit-log`) to \
        find the accounts and networks. Block a hostile network \
        (`warbler guide Security#restrict-ip-addresses`).
        """

    static let auditLogDiverged = """
        The audit logs of two nodes differ, which indicates tampering. Treat the alert as a \
        security incident, and follow E-AUDIT-DIVERGED.
        """

    static let auditSyslogFailing = """
        The syslog receiver gets no audit entries. The entries remain in the audit log, and the \
        server sends them when the receiver is reachable again. Run `warbler audit status` to see \
        the error, and follow E-AUDIT-SYSLOG.
        """

    static let logLinesDropped = """
        The syslog receiver or the log file does not accept lines fast enough, and the node's \
        buffer is full. The discarded lines of the server log and the access log are lost. The \
        audit log is not affected. Check the disk, or the connection to the receiver \
        (`warbler guide Monitor#collect-logs`).
        """
}
