/// The arguments of `cluster.recover-region`. Without `confirm`, the command changes nothing.
package struct RegionRecoverRequest: Codable, Sendable {
    package let region: String
    package let confirm: Bool

    package init(region: String, confirm: Bool) {
        self.region = region
        self.confirm = confirm
    }
}

/// The result of `cluster.recover-region`.
package struct RegionRecoverResponse: Codable, Sendable {
    package let region: String
    /// `not started`, or the phase of the recovery.
    package var state: String
    /// The nodes of the region. It is nil if an earlier command has started the recovery.
    package var nodes: [String]?
    /// The home region after the recovery.
    package var homeRegion: String?
    /// The time up to which the region's writes survive. It is nil if no write can be lost, or if
    /// an earlier command has started the recovery.
    package var completeUntil: Int64?
    /// The numbers of rooms and accounts in the recovered partitions.
    package var rooms: Int64 = 0, accounts: Int64 = 0
    /// The number of files of those accounts that have not reached this node.
    package var missingFiles: Int64 = 0
    package var nextStep = ""
    /// The URIs of the first missing files.
    package var files: [String]?

    package init(region: String, state: String) { (self.region, self.state) = (region, state) }
}
