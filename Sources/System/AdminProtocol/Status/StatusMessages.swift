extension HistoryResponse {
    /// The usage in one period.
    package struct Bucket: Codable, Sendable {
        package let startsAt: Int64
        package let messages: Int64
        package let activeUsers: Int64
        /// The median and the 99th percentile of the request duration, without `/sync`. They are
        /// nil if there was no request.
        package let latencyP50Ms: Double?
        package let latencyP99Ms: Double?
        // The automatic names have no underscore after a digit.
        private enum CodingKeys: String, CodingKey {
            case startsAt, messages, activeUsers
            case latencyP50Ms = "latency_p50_ms", latencyP99Ms = "latency_p99_ms"
        }
        package init(
            startsAt: Int64,
            messages: Int64,
            activeUsers: Int64,
            latencyP50Ms: Double?,
            latencyP99Ms: Double?
        ) {
            (self.startsAt, self.messages, self.activeUsers) = (startsAt, messages, activeUsers)
            (self.latencyP50Ms, self.latencyP99Ms) = (latencyP50Ms, latencyP99Ms)
        }
    }
}

extension StatusResponse.Backup {
    package init(status: BackupStatusResponse) { self.status = status }
    package init(error: String) { self.error = error }
}
