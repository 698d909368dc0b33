package import MessageLog
package import Primitives

extension ReplicaGroup {
    package var encoded: [UInt8] { withVersion() }
    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        try self.init(versioned: bytes[...])
    }
}

extension TimelineBegun {
    package var encoded: [UInt8] { withVersion() }
    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        try self.init(versioned: bytes[...])
    }
}

extension ReplicaGroup {
    /// Reads the group from the first entry of a log. Returns `nil` for the empty log of a joining
    /// replica.
    package init?(beginning log: MessageLog) throws {
        guard !log.isEmpty else { return nil }
        let record = try log.record(at: log.firstIndex).entry
        guard let group = try ApplyInput(record).firstGroup else {
            throw LogError.corrupt(
                log.partition,
                record.index,
                "the entry is not a valid first entry of a log"
            )
        }
        self = group
    }
}
