/// Every metric of the server: its name, its labels and what it says. OpenMetrics base units:
/// seconds and bytes. A counter's sample gets `_total` when it is written.
package struct MetricName: Sendable {
    package enum Kind: String, Sendable { case counter, gauge, histogram }

    package let name: String
    package let kind: Kind
    package let help: String
    package let labels: [String]
    /// Upper bounds of a histogram's buckets, ascending.
    package let buckets: [Double]

    private init(
        _ kind: Kind,
        _ name: String,
        labels: [String] = [],
        buckets: [Double] = [],
        _ help: String
    ) {
        self.name = "warbler_" + name
        self.kind = kind
        self.help = help
        self.labels = labels
        self.buckets = buckets
    }
}

extension MetricName {
    /// From 0.1 ms to 30 s.
    private static let secondsBuckets: [Double] = [
        0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5,
        5, 10, 30,
    ]

    // MARK: Process

    package static let buildInfo = MetricName(
        .gauge,
        "build_info",
        labels: ["version"],
        "1, labelled with the version."
    )
    package static let startTime = MetricName(
        .gauge,
        "process_start_time_seconds",
        "Start of the process, seconds since 1970."
    )
    package static let residentBytes = MetricName(
        .gauge,
        "process_resident_memory_bytes",
        "Memory of the process that is in RAM."
    )
    package static let cpuSeconds = MetricName(
        .gauge,
        "process_cpu_seconds",
        "User and system CPU time spent so far."
    )
    package static let openFiles = MetricName(
        .gauge,
        "process_open_fds",
        "Open file descriptors."
    )
    package static let ready = MetricName(
        .gauge,
        "ready",
        "1 when /readyz answers 200."
    )

    // MARK: HTTP

    package static let httpRequests = MetricName(
        .counter,
        "http_requests",
        labels: ["method", "route", "status"],
        "Requests answered, by route template."
    )
    package static let httpSeconds = MetricName(
        .histogram,
        "http_request_seconds",
        labels: ["route"],
        buckets: secondsBuckets,
        "From the whole head of a request to its answer; /sync, which waits, is left out."
    )
    package static let httpConnections = MetricName(
        .gauge,
        "http_connections",
        "Open client connections."
    )
    package static let httpRefusedConnections = MetricName(
        .counter,
        "http_connections_refused",
        "Connections closed at once, because there were too many."
    )
    package static let certificateEnd = MetricName(
        .gauge,
        "certificate_end_timestamp_seconds",
        "When the certificate that clients are shown expires, seconds since 1970; 0 without TLS."
    )
    package static let syncWaiters = MetricName(
        .gauge,
        "sync_waiters",
        "Requests that wait for something new."
    )

    package static let messagesDropped = MetricName(
        .counter,
        "to_device_messages_dropped",
        "Messages between devices that had to make room for newer ones: somebody floods a device."
    )
    package static let pushRequests = MetricName(
        .counter,
        "push_requests",
        "Requests to push gateways."
    )
    package static let pushFailures = MetricName(
        .counter,
        "push_failures",
        "Requests to push gateways that were not answered as they should."
    )

    // MARK: The log

    package static let logSyncs = MetricName(
        .counter,
        "log_syncs",
        "Synced writes of the message log."
    )
    package static let logEntries = MetricName(
        .counter,
        "log_entries",
        "Records appended to the message log since the start."
    )
    package static let logAppendedBytes = MetricName(
        .counter,
        "log_appended_bytes",
        "Bytes appended to the message log."
    )
    package static let replayEntriesLeft = MetricName(
        .gauge,
        "replay_entries_left",
        "Entries still to fold before the node is ready."
    )
    package static let partitionsOutOfService = MetricName(
        .gauge,
        "partitions_out_of_service",
        "Partitions that are not served because what lies here of them is damaged."
    )

    // MARK: The cluster

    package static let auditNodesDiffering = MetricName(
        .gauge,
        "audit_nodes_differing",
        "Nodes on whose disks the record was changed, as this one sees it."
    )
    package static let peerUp = MetricName(
        .gauge,
        "peer_up",
        labels: ["node"],
        "1 for another node that can be reached from here."
    )
    package static let peerSentBytes = MetricName(
        .counter,
        "peer_sent_bytes",
        labels: ["node", "lane"],
        "Bytes that left for another node, before they were encrypted."
    )
    package static let peerWaitingBytes = MetricName(
        .gauge,
        "peer_waiting_bytes",
        labels: ["node", "lane"],
        "Bytes that wait to leave for another node."
    )
    package static let peerDroppedMessages = MetricName(
        .counter,
        "peer_dropped_messages",
        labels: ["node", "lane"],
        "Messages for another node that were dropped, because it could not be reached or too much waited."
    )
    package static let partitionLeads = MetricName(
        .gauge,
        "partition_leads",
        labels: ["partition"],
        "1 where this node leads the partition."
    )
    package static let partitionTerm = MetricName(
        .gauge,
        "partition_term",
        labels: ["partition"],
        "Elections that the partition has had: it grows with each."
    )
    package static let partitionCommitted = MetricName(
        .gauge,
        "partition_committed_index",
        labels: ["partition"],
        "The last record that this node knows to be committed."
    )
    package static let partitionApplied = MetricName(
        .gauge,
        "partition_applied_index",
        labels: ["partition"],
        "The last record in this node's rows."
    )

    // MARK: Disk and keys

    package static let diskFreeBytes = MetricName(
        .gauge,
        "disk_free_bytes",
        "Free space where the data lies."
    )
    package static let diskState = MetricName(
        .gauge,
        "disk_state",
        "0 enough space, 1 below the low reserve, 2 below the critical."
    )
    package static let keyEpoch = MetricName(
        .gauge,
        "key_epoch",
        "Data-key epoch in use."
    )

    // MARK: Backups

    package static let backupGoesOn = MetricName(
        .gauge,
        "backup_goes_on",
        labels: ["target"],
        "1 where the backup goes on, 0 where its target cannot be written to. One node of a cluster says it."
    )
    package static let backupDrillTime = MetricName(
        .gauge,
        "backup_drill_timestamp_seconds",
        labels: ["target"],
        "When a backup was last restored for practice, seconds since 1970."
    )
    package static let backupDrillSeconds = MetricName(
        .gauge,
        "backup_drill_duration_seconds",
        labels: ["target"],
        "How long that took."
    )
    package static let backupDrillGood = MetricName(
        .gauge,
        "backup_drill_good",
        labels: ["target"],
        "1 where it went well, 0 where something was wrong."
    )

    package static let all: [MetricName] = [
        buildInfo, startTime, residentBytes, cpuSeconds, openFiles, ready,
        httpRequests, httpSeconds, httpConnections, httpRefusedConnections, certificateEnd,
        syncWaiters, messagesDropped, pushRequests, pushFailures,
        logSyncs, logEntries, logAppendedBytes, replayEntriesLeft,
        partitionsOutOfService,
        auditNodesDiffering, peerUp, peerSentBytes, peerWaitingBytes, peerDroppedMessages,
        partitionLeads, partitionTerm, partitionCommitted, partitionApplied,
        diskFreeBytes, diskState, keyEpoch,
        backupGoesOn, backupDrillTime, backupDrillSeconds, backupDrillGood,
    ]
}
