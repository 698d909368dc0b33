package import Primitives

/// A bounded list of the email addresses that an account has had, as keyed hashes.
///
/// A recovery blocks all of these addresses, because an intruder can enter through one mailbox and
/// then replace the address. A blocked address receives no links that open the account.
package struct AddressHistory: Sendable, Hashable {
    private enum State: UInt8 {
        case unused, used, blocked
    }

    private struct Entry: Hashable {
        var hash: UInt64
        var isBlocked: Bool
    }

    /// The maximum number of listed addresses.
    package static let countMax = 32

    /// The addresses in the order in which they were last set.
    private var entries: [Entry] = []
    /// The state of every address that is not listed. It is the strictest state of any dropped
    /// entry, so that an overflow ends no block.
    private var unlisted = State.unused

    package init() {}

    /// Whether the address that was set last is blocked.
    var isLatestBlocked: Bool { entries.last?.isBlocked == true }

    /// Records the account's new address.
    ///
    /// - Parameter isConfirmed: Whether the user has confirmed the address, which ends its block.
    package mutating func record(_ hash: UInt64, isConfirmed: Bool) {
        let entry = Entry(hash: hash, isBlocked: !isConfirmed && isBlocked(hash))
        entries.removeAll { $0.hash == hash }
        entries.append(entry)
        trim()
    }

    /// Blocks every address that the account has had.
    package mutating func blockAll() {
        for index in entries.indices { entries[index].isBlocked = true }
        if unlisted == .used { unlisted = .blocked }
    }

    /// Blocks every address that is blocked in another history of the same account.
    mutating func addBlocks(of other: AddressHistory) {
        for index in entries.indices where other.isBlocked(entries[index].hash) {
            entries[index].isBlocked = true
        }
        if other.unlisted == .blocked { unlisted = .blocked }
        entries = other.entries.filter { $0.isBlocked && !isBlocked($0.hash) } + entries
        trim()
    }

    private func isBlocked(_ hash: UInt64) -> Bool {
        entries.first { $0.hash == hash }?.isBlocked ?? (unlisted == .blocked)
    }

    private mutating func trim() {
        while entries.count > Self.countMax {
            let dropped = entries.removeFirst()
            if unlisted != .blocked { unlisted = dropped.isBlocked ? .blocked : .used }
        }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(entries.count)
        for entry in entries {
            writer.u64(entry.hash)
            writer.bool(entry.isBlocked)
        }
        writer.u8(unlisted.rawValue)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        entries = try reader.list(limit: Self.countMax) { reader throws(DecodeError) in
            Entry(hash: try reader.u64(), isBlocked: try reader.bool())
        }
        let raw = try reader.u8()
        guard let state = State(rawValue: raw) else { throw .unknownKind(UInt64(raw)) }
        unlisted = state
    }
}
