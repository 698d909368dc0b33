import Encryption
import MatrixModel
import Primitives
import Projections

extension Decider {
    func userKey(_ id: UInt64) -> Lookup<UserKey> {
        keys.key(id).flatMap { .found(UserKey(id: KeyID(id), secret: $0)) }
    }

    /// The key of a pair of room and user, or what became of the one that is not there.
    mutating func contentKey(room: UInt64, user: UInt64) -> Lookup<ContentKey> {
        if let known = contentKeys[room]?[user] { return .found(known) }
        let found: Lookup<ContentKey> = keys.key(room).flatMap { secret in
            let roomKey = RoomKey(id: KeyID(room), epoch: 1, secret: secret)
            return userKey(user).flatMap { .found(ContentKey(room: roomKey, user: $0)) }
        }
        guard case .found(let key) = found else { return found }
        if contentKeyCount >= Self.contentKeysMax { forgetKeys() }
        contentKeys[room, default: [:]][user] = key
        contentKeyCount += 1
        return found
    }

    /// Takes the next key ID of this partition's blocks whose key was not lost, or nil when none is
    /// left.
    mutating func takeKeyID() throws -> UInt64? {
        var block = try keyBlock ?? rows.keyBlock()
        defer { keyBlock = block }
        while let id = block.ranges.first?.first {
            block.use(id)
            lastKeyID = id
            if case .lost = keys.key(id) { continue }
            return id
        }
        return nil
    }

    /// Of the key partition: the first ID that no key has yet.
    func firstFreeKeyID() throws -> UInt64 {
        try nextKeyID ?? max(1, rows.counter(rows.keys.keyAllocation))
    }

    /// Of the key partition: whether it is still without its first keys, the server's own.
    package func lacksServerKeys() throws -> Bool { try firstFreeKeyID() == 1 }

    /// Of the key partition: whether they can be read.
    package func hasServerKeys() throws -> Bool {
        try rows.counter(rows.keys.keyAllocation) > 1
    }

    /// Whether the cluster's ring opens the server's own keys, and is not behind the rows.
    package var opensServerKeys: Bool { keys.signer != nil && keys.wrapper != nil }

    /// Key IDs that can still be given out before another block is needed.
    ///
    /// Call it while the key partition has a leader here, and before asking that for a block.
    package mutating func keysLeft() throws -> UInt64 {
        _ = try keyIDsMistrusted()
        let block = try keyBlock ?? rows.keyBlock()
        keyBlock = block
        return block.remaining
    }

    /// Key IDs below this may have been given out by what was lost here: a block of them that had
    /// been granted before the loss may come again. 0 where nothing was lost.
    mutating func keyIDsMistrusted() throws -> UInt64 {
        if let keyIDsMistrustedBelow { return keyIDsMistrustedBelow }
        let found = try rows.hasLostKeyBlocks() ? keys.nextKeyID() : 0
        keyIDsMistrustedBelow = found
        return found
    }

    /// New blocks lie in the rows: read them again behind what was given out since.
    package mutating func keyBlockArrived() throws {
        guard var known = keyBlock else { return }
        let newest = known.ranges.last?.upperBound ?? lastKeyID.map { $0 + 1 } ?? 0
        known.ranges += try rows.keyBlock().ranges.filter { $0.lowerBound >= newest }
        keyBlock = known
    }
}

extension MatrixError {
    /// The record with the key of `what` was lost, and the loss accepted.
    static func keyLost(_ what: String) -> MatrixError {
        .forbidden(
            "The encryption key of \(what) was lost because of data corruption on the server. Contact your server administrator."
        )
    }
}
