// swift-format-ignore-file

// The messages of `settings.show` and `history.show`, and the request of `cluster.status`. Times
// are in milliseconds since the Unix epoch.

/// The request of `cluster.status`.
package struct ClusterStatusRequest: Codable, Sendable {
    /// If true, the node responds without waiting for its peers and omits `filesMissing`.
    package let quick: Bool?
    package init(quick: Bool? = nil) { self.quick = quick }
}

/// The result of `settings.show`.
package struct SettingsResponse: Codable, Sendable {
    package let reportedBy: String
    /// The nodes that have not sent their settings, and whose differences are therefore unknown.
    package let unreportedNodes: [String]
    /// The settings of the reporting node, sorted by name.
    package let settings: [Setting]
    package init(reportedBy: String, unreportedNodes: [String], settings: [Setting]) {
        (self.reportedBy, self.unreportedNodes) = (reportedBy, unreportedNodes)
        self.settings = settings
    }

    /// The value in effect, as YAML. A secret is replaced with `[hidden]`.
    package struct Setting: Codable, Sendable {
        package let name, value: String
        /// `default`, `policy`, `file`, `environment` or `flag`.
        package let origin: String
        /// Whether the setting should be equal on all nodes, so that a difference is a problem.
        package let shared: Bool
        /// The nodes that have another value.
        package let differences: [Difference]
        package init(
            name: String, value: String, origin: String, shared: Bool, differences: [Difference]
        ) {
            (self.name, self.value, self.origin) = (name, value, origin)
            (self.shared, self.differences) = (shared, differences)
        }
    }

    /// The value of a setting on another node.
    package struct Difference: Codable, Sendable {
        package let node, value: String
        package init(node: String, value: String) { (self.node, self.value) = (node, value) }
    }
}

/// The result of `history.show`: the usage of the whole cluster in the last 24 hours.
package struct HistoryResponse: Codable, Sendable {
    package let bucketSeconds: Int64
    /// The buckets, oldest first. The last one is still incomplete. A period in which no node ran
    /// has no bucket.
    package let buckets: [Bucket]
    package init(bucketSeconds: Int64, buckets: [Bucket]) {
        (self.bucketSeconds, self.buckets) = (bucketSeconds, buckets)
    }

    /// The usage in one period.
    package struct Bucket: Codable, Sendable {
        package let startsAt, messages, activeUsers: Int64
        /// The median and the 99th percentile of the request duration, without `/sync`. They are
        /// nil if there was no request.
        package let latencyP50Ms, latencyP99Ms: Double?
        // The automatic names have no underscore after a digit.
        private enum CodingKeys: String, CodingKey {
            case startsAt, messages, activeUsers
            case latencyP50Ms = "latency_p50_ms", latencyP99Ms = "latency_p99_ms"
        }
        package init(
            startsAt: Int64, messages: Int64, activeUsers: Int64, latencyP50Ms: Double?,
            latencyP99Ms: Double?
        ) {
            (self.startsAt, self.messages, self.activeUsers) = (startsAt, messages, activeUsers)
            (self.latencyP50Ms, self.latencyP99Ms) = (latencyP50Ms, latencyP99Ms)
        }
    }
}
