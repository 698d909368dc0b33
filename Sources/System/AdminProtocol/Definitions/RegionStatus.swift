package import MatrixModel

/// The state of one region in `cluster.status`, as the reporting node sees it.
///
/// A `JSONValue` is the string `unknown` if the node cannot know the value. Times are in
/// milliseconds since the Unix epoch. See `Specs/Operate/Regions.md#region-status`.
package struct RegionStatus: Codable, Sendable {
    /// A summary of a region's state.
    package enum State: String, AdminChoice {
        case connected, unreachable, recovering
        case noQuorum = "no_quorum"
        case cutOff = "cut_off"
        case autonomyEnded = "autonomy_ended"
    }

    /// The number at which the count of to-device messages stops.
    package static let countMax = 10_000

    package let name: String
    package let state: State
    /// The current step of the region's recovery, or nil if none is running.
    package var recoveryPhase: String?
    /// Whether the region's own rooms accept messages through its nodes.
    package var messages: JSONValue = "unknown"
    /// Whether the region's own accounts can sign in, upload files and share keys through its nodes.
    package var logins: JSONValue = "unknown"
    /// Whether the region's nodes can create accounts and change cluster-wide data.
    package var administration: JSONValue = "unknown"
    /// The time at which the region stops serving clients, or nil unless it may be cut off.
    package var autonomyEndsAt: JSONValue?
    /// The to-device messages that wait for this region, and those that wait in it.
    package var queuedToDeviceIn: JSONValue = "unknown"
    package var queuedToDeviceOut: JSONValue = "unknown"
    package var queuedAuditEntries: JSONValue = "unknown"
    /// The number of this region's accounts whose lock waits in another region.
    package var pendingLocks: JSONValue = "unknown"
    /// The number of other regions' accounts that are blocked here until their lock is delivered.
    package var localBlocks: JSONValue = "unknown"
    /// The time up to which the best backup has the region's data, or `no backup`.
    package var backedUpUntil: JSONValue = "unknown"
    /// The number of log entries that this backup lacks, or nil if there is no backup.
    package var entriesNotBackedUp: JSONValue? = "unknown"

    package init(name: String, state: State) { (self.name, self.state) = (name, state) }
}
