package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// The identifier of a user's pusher, which delivers push notifications to an app on one device.
package struct PusherID: Hashable, Sendable, Comparable {
    package static let count = 16
    package let bytes: [UInt8]

    /// Derives the ID from the app ID and push key, which together identify a pusher.
    package init(app: ByteString, pushKey: ByteString) {
        var writer = ByteWriter(reserving: 128)
        writer.string(app)
        writer.string(pushKey)
        bytes = Array(Cipher.sha256(writer.bytes).prefix(Self.count))
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        bytes = Array(try reader.raw(Self.count))
    }

    package func encode(into writer: inout ByteWriter) { writer.raw(bytes) }

    fileprivate init(_ bytes: [UInt8]) { self.bytes = bytes }

    package static func < (a: PusherID, b: PusherID) -> Bool {
        a.bytes.lexicographicallyPrecedes(b.bytes)
    }
}

extension PusherRow {
    package var sizeHint: Int { 64 + sealed.count }
}

extension StateKeys {
    package func pusher(_ user: UserID, _ id: PusherID) -> RowKey<PusherRow> {
        RowKey(key(.pusher).text(user).raw(id.bytes))
    }
    package func pushers(_ user: UserID) -> RowPrefix<PusherRow> {
        RowPrefix(key(.pusher).text(user))
    }
    package var pushers: RowPrefix<PusherRow> { RowPrefix(key(.pusher)) }
    package func pusherOwner(_ id: PusherID, _ user: UserID) -> RowKey<BareRow> {
        RowKey(key(.pusherOwner).raw(id.bytes).last(user))
    }
    package func pusherOwners(_ id: PusherID) -> RowPrefix<BareRow> {
        RowPrefix(key(.pusherOwner).raw(id.bytes))
    }
    /// The position up to which a partition's events have been sent to a pusher.
    package func pushed(
        _ user: UserID,
        _ id: PusherID,
        _ partition: PartitionID
    ) -> RowKey<Counter> {
        RowKey(key(.pushed).text(user).raw(id.bytes).u16(partition.raw))
    }
    package func pushed(_ user: UserID, _ id: PusherID) -> RowPrefix<Counter> {
        RowPrefix(key(.pushed).text(user).raw(id.bytes))
    }
}

extension ItemBinding {
    package static func pusher(_ user: UserID, _ id: PusherID) -> ItemBinding {
        let name = id.bytes.map { String($0, radix: 16) }.joined(separator: ".")
        return ItemBinding(user: user.raw, kind: .other, name: "pusher\u{0}" + name)
    }
}

extension StateReader {
    /// Returns the pushers of the user's logged-in devices, oldest first.
    package func pushers(of user: UserID) throws -> [(id: PusherID, row: PusherRow)] {
        try allPushers(of: user).filter { try device(user, $0.row.deviceID) != nil }
    }

    func allPushers(of user: UserID) throws -> [(id: PusherID, row: PusherRow)] {
        var found: [(id: PusherID, row: PusherRow)] = []
        try rows(keys.pushers(user)) { key, row in
            if let id = key.raw(PusherID.count) { found.append((PusherID(id), row)) }
            return true
        }
        return found.sorted { ($0.row.setAt, $0.id) < ($1.row.setAt, $1.id) }
    }

    /// Returns the users in this partition who have pushers.
    package func usersWithPushers() throws -> [UserID] {
        var found: [UserID] = []
        try scan(keys.pushers) { key, _ in
            if let user = key.text(as: UserID.self), user != found.last { found.append(user) }
            return true
        }
        return found
    }

    /// Returns the users in this partition who have the pusher with this ID.
    package func owners(of id: PusherID) throws -> [UserID] {
        var found: [UserID] = []
        try scan(keys.pusherOwners(id)) { key, _ in
            if let user = key.last(as: UserID.self) { found.append(user) }
            return true
        }
        return found
    }

    /// Returns, for each partition, the position up to which events have been sent to a pusher.
    package func pushed(to id: PusherID, of user: UserID) throws -> [PartitionID: StreamPosition] {
        var found: [PartitionID: StreamPosition] = [:]
        try rows(keys.pushed(user, id)) { key, row in
            if let partition = key.u16() {
                found[PartitionID(partition)] = StreamPosition(row.value)
            }
            return true
        }
        return found
    }
}
