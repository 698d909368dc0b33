/// The metrics that count a node's work, so that its cost can be compared between machines.
extension MetricName {
    package static let syncBackgroundQueue = MetricName(
        .gauge,
        "warbler_sync_background_queue_length",
        "Length of the queue in which typing notifications, read receipts and presence wait for "
            + "delivery. Messages bypass this queue."
    )
    package static let syncResponses = MetricName(
        .counter,
        "warbler_sync_responses_total",
        labels: ["cause"],
        "Number of successful sync responses, by cause: immediate (the request did not wait), "
            + "urgent (such as a message), background (typing, receipts or presence) or timeout."
    )
    package static let syncSections = MetricName(
        .counter,
        "warbler_sync_room_sections_total",
        labels: ["source"],
        "Number of room updates that were built for sync responses, by source: cache, or rows, "
            + "which is slower."
    )
    package static let storeReads = MetricName(
        .counter,
        "warbler_store_reads_total",
        labels: ["origin", "store", "operation"],
        "Number of reads from the state store or the log database, by operation: get (one key) or "
            + "scan (one key range). The origin is periodic for background jobs and scrapes, "
            + "and traffic for all other reads."
    )
    package static let storeScannedRows = MetricName(
        .counter,
        "warbler_store_scanned_rows_total",
        labels: ["origin", "store"],
        "Number of rows that scans of the state store or the log database have visited."
    )
    package static let storeWrittenBytes = MetricName(
        .counter,
        "warbler_store_written_bytes_total",
        labels: ["store"],
        "Number of bytes written to the state store or the log database, before compression and "
            + "without compactions."
    )
}
