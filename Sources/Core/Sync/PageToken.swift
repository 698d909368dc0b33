package import Primitives

/// A pagination token: a position between two events of a room, used for `from`, `to`,
/// `prev_batch`, `start` and `end`.
///
/// The text form is `p`, the partition number, a dot and the position. If the partition has been
/// restarted, a dot and the recovery number follow. A stream token and the `pos` of a sliding sync,
/// which starts with a stream token, are also accepted.
package enum PageToken: Hashable, Sendable {
    /// The point directly before `position` in the partition, whether or not an event is stored
    /// there.
    case before(PartitionID, position: UInt64, recovery: UInt64 = 0)
    case stream(StreamToken)

    package init?(_ text: String) {
        let start = text.utf8.prefix { $0 != UInt8(ascii: ".") }
        if let token = StreamToken(String(decoding: start, as: UTF8.self)) {
            self = .stream(token)
            return
        }
        guard text.utf8.count <= 48, text.utf8.first == UInt8(ascii: "p") else { return nil }
        let parts = text.dropFirst().split(separator: ".", omittingEmptySubsequences: false)
        guard (2...3).contains(parts.count), let partition = UInt16(parts[0]),
            let position = UInt64(parts[1]), let recovery = parts.count == 2 ? 0 : UInt64(parts[2])
        else { return nil }
        self = .before(PartitionID(partition), position: position, recovery: recovery)
    }

    package var text: String {
        switch self {
        case .before(let partition, let position, let recovery):
            "p\(partition.raw).\(position)" + (recovery == 0 ? "" : ".\(recovery)")
        case .stream(let token): token.text
        }
    }

    /// Returns the number of the latest recovery of `partition` that the token reflects.
    package func recovery(of partition: PartitionID) -> UInt64? {
        switch self {
        case .before(_, _, let recovery): recovery
        case .stream(let token): token.recoveries[partition]
        }
    }

    /// Returns the position in `partition`. Events with a lower position precede the token. Returns
    /// nil if the token does not cover that partition.
    package func position(in partition: PartitionID) -> UInt64? {
        switch self {
        case .before(let own, let position, _): own == partition ? position : nil
        case .stream(let token): token[partition].map { StreamPosition.after($0).raw }
        }
    }
}
