/// The arguments of `migrate`, which runs only on the data directory of a stopped node.
package struct MigrationRequest: Codable, Sendable {
    /// The value of `warblerd --offline` that runs the migration.
    package static let command = "migrate"

    /// Whether to report only whether the directory needs a migration.
    package var dryRun = false
    /// Whether to migrate although other nodes are running.
    package var ignorePeers = false

    package init() {}
}

/// The result of `migrate`.
package struct MigrationResponse: Codable, Sendable {
    /// Whether the directory needed a migration when the command began.
    package var needed: Bool
    /// The number of other nodes in the cluster.
    package let otherNodes: Int64

    package init(needed: Bool, otherNodes: Int64) {
        (self.needed, self.otherNodes) = (needed, otherNodes)
    }
}
