package import Primitives

/// A failure detection message. Two nodes exchange these once for all the partitions that they
/// share.
package enum SupportMessage: Hashable, Sendable {
    case request(SupportRequest)
    case response(SupportResponse)
}

/// A request to treat the sender as live for a given duration. The sender's log disk has completed
/// a sync since the previous request, so a node with a stalled disk automatically stops sending
/// requests, unless most disks are slow.
package struct SupportRequest: Hashable, Sendable {
    package var from: NodeID
    /// The boot epoch of `from`, which increases with every boot.
    package var bootEpoch: UInt64
    /// The wall-clock time of that boot. It distinguishes two boots from identical copies of a data
    /// directory, which have the same epoch.
    package var bootTime: WallTime
    /// The send time by the sender's monotonic clock, which no other node interprets.
    package var sentNanoseconds: MonotonicTime
    package var nanoseconds: UInt64
    /// The clock floor that this boot found on disk. A boot that retains none of its earlier
    /// guarantees reports a value above all floors instead (`NodeLiveness.beginning`).
    package var foundFloor: HybridTimestamp
    /// The current durable clock floor. It only increases, so a node that boots with a lower floor
    /// than it had reported has been rolled back.
    package var floor: HybridTimestamp

    package init(
        from: NodeID,
        bootEpoch: UInt64,
        bootTime: WallTime = .zero,
        sentNanoseconds: MonotonicTime,
        nanoseconds: UInt64,
        foundFloor: HybridTimestamp = .zero,
        floor: HybridTimestamp = .zero
    ) {
        self.from = from
        self.bootEpoch = bootEpoch
        self.bootTime = bootTime
        self.sentNanoseconds = sentNanoseconds
        self.nanoseconds = nanoseconds
        self.foundFloor = foundFloor
        self.floor = floor
    }
}

/// The response to a `SupportRequest`. The support begins when the request is received.
package struct SupportResponse: Hashable, Sendable {
    package var from: NodeID
    /// The requester's latest boot epoch that `from` knows. A requester with a lower epoch runs on
    /// a rolled-back or copied data directory.
    package var bootEpoch: UInt64
    /// The value from the request.
    package var sentNanoseconds: MonotonicTime
    /// The granted duration, which never exceeds the requested one. It is 0 for a superseded boot.
    package var nanoseconds: UInt64
    /// The support epoch, which changes whenever support for the requester was interrupted or was
    /// lost in a restart.
    package var epoch: UInt64

    package init(
        from: NodeID,
        bootEpoch: UInt64,
        sentNanoseconds: MonotonicTime,
        nanoseconds: UInt64,
        epoch: UInt64
    ) {
        self.from = from
        self.bootEpoch = bootEpoch
        self.sentNanoseconds = sentNanoseconds
        self.nanoseconds = nanoseconds
        self.epoch = epoch
    }
}
