extension AddressHistory {
    enum State: UInt8 {
        case unused, used, blocked
    }

    /// The maximum number of listed addresses.
    package static let countMax = 32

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
}
