package import Primitives

/// What nodes say to each other so that each knows who else is alive: once for all partitions that
/// they share (architecture 2.4).
package enum SupportMessage: Hashable, Sendable {
    case request(SupportRequest)
    case answer(SupportAnswer)
}

/// "Take me to be alive for so long." Its sender has seen its log's disk finish a sync since it last
/// asked, so a node whose disk hangs falls silent by itself.
package struct SupportRequest: Hashable, Sendable {
    package var from: NodeID
    /// The start of `from` that asks: each has a higher number than the one before.
    package var life: UInt64
    /// When that start was, by the machine's date. Two starts on the same disks, as they were, have the same
    /// number.
    package var begunMilliseconds: WallTime
    /// By its own monotonic clock; nobody else reads it.
    package var sentNanoseconds: MonotonicTime
    package var nanoseconds: UInt64
    /// The node's clock floor as this start found it on its disk. A start that goes on from disks on which
    /// nothing counts has a time of its own, above all that there are (`NodeLiveness.beginning`).
    package var foundFloor: HybridTimestamp
    /// The same as it is on disk by now. It only grows: whoever finds a lower one than others were told of
    /// runs on disks of the past.
    package var floor: HybridTimestamp

    package init(
        from: NodeID,
        life: UInt64,
        begunMilliseconds: WallTime = .zero,
        sentNanoseconds: MonotonicTime,
        nanoseconds: UInt64,
        foundFloor: HybridTimestamp = .zero,
        floor: HybridTimestamp = .zero
    ) {
        self.from = from
        self.life = life
        self.begunMilliseconds = begunMilliseconds
        self.sentNanoseconds = sentNanoseconds
        self.nanoseconds = nanoseconds
        self.foundFloor = foundFloor
        self.floor = floor
    }
}

/// "I do, from when I heard you."
package struct SupportAnswer: Hashable, Sendable {
    package var from: NodeID
    /// The last start of the asker that `from` knows of. Who reads a higher one than its own runs on
    /// disks of the past, or on a copy of them.
    package var life: UInt64
    /// As it stood in the request.
    package var sentNanoseconds: MonotonicTime
    /// What is promised: never more than was asked for; 0 to a start that is over.
    package var nanoseconds: UInt64
    /// Another one whenever a promise to that node was broken off, or forgotten by a restart.
    package var epoch: UInt64

    package init(
        from: NodeID,
        life: UInt64,
        sentNanoseconds: MonotonicTime,
        nanoseconds: UInt64,
        epoch: UInt64
    ) {
        self.from = from
        self.life = life
        self.sentNanoseconds = sentNanoseconds
        self.nanoseconds = nanoseconds
        self.epoch = epoch
    }
}
