import Encryption
import MatrixModel
import Primitives
import Projections

/// Looks up content keys and allocates key IDs while a command is decided.
extension Decider {
    /// Returns the key that encrypts a user's new data.
    func userKey(_ id: UInt64) -> Lookup<UserKey> { userKey(id, in: keys.currentGeneration) }

    /// Returns the key that decrypts a stored item of a user. A malformed item has no key.
    func userKey(_ id: UInt64, toOpen item: [UInt8]) -> Lookup<UserKey> {
        guard let ids = try? ItemSealer.keyIDs(of: item[...]) else { return .lost }
        return userKey(id, in: ids.generation)
    }

    private func userKey(_ id: UInt64, in generation: KeyID) -> Lookup<UserKey> {
        keys.key(id).flatMap { secret -> Lookup<UserKey> in
            guard generation != .none else { return .found(UserKey(id: KeyID(id), secret: secret)) }
            return keys.key(generation.raw).flatMap {
                .found(UserKey(id: KeyID(id), secret: secret, generation: (generation, $0)))
            }
        }
    }

    /// Decrypts an item of the user who has `key`, whichever generation encrypted the item. Returns
    /// nil if the item is corrupt or its generation is unavailable.
    func decrypt(_ item: [UInt8], _ binding: ItemBinding, _ key: UserKey) -> [UInt8]? {
        guard case .found(let key) = userKey(key.id.raw, toOpen: item) else { return nil }
        return try? ItemSealer.open(item, for: binding, with: key)
    }

    /// Returns the key that encrypts a user's new content in a room, or the state of whichever key
    /// is unavailable.
    mutating func contentKey(room: UInt64, user: UInt64) -> Lookup<ContentKey> {
        contentKey(room: room, user: user, in: keys.currentGeneration)
    }

    /// Returns the key that decrypts stored content. Empty or malformed content has no key.
    mutating func contentKey(toOpen sealed: [UInt8]) -> Lookup<ContentKey> {
        guard let header = try? SealedHeader(of: sealed[...]) else { return .lost }
        return contentKey(room: header.roomKey.raw, user: header.userKey.raw, in: header.generation)
    }

    private mutating func contentKey(
        room: UInt64,
        user: UInt64,
        in generation: KeyID
    ) -> Lookup<ContentKey> {
        if let known = contentKeys[room]?[user], known.generation == generation {
            return .found(known)
        }
        let found: Lookup<ContentKey> = keys.key(room).flatMap { secret in
            let roomKey = RoomKey(id: KeyID(room), epoch: 1, secret: secret)
            return userKey(user, in: generation).flatMap {
                .found(ContentKey(room: roomKey, user: $0))
            }
        }
        guard case .found(let key) = found else { return found }
        if contentKeyCount >= Self.contentKeysMax { forgetKeys() }
        contentKeys[room, default: [:]][user] = key
        contentKeyCount += 1
        return found
    }

    /// Allocates the next key ID from this partition's blocks, skipping lost keys. Returns nil if
    /// no IDs remain.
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

    /// Returns the first unused key ID. Valid only on the key partition.
    func firstFreeKeyID() throws -> UInt64 {
        try nextKeyID ?? max(1, rows.counter(rows.keys.keyAllocation))
    }

    /// Returns whether the server keys, which are the first keys, have yet to be created. Valid
    /// only on the key partition.
    package func lacksServerKeys() throws -> Bool { try firstFreeKeyID() == 1 }

    /// Returns whether the server keys are readable in the state store. Valid only on the key
    /// partition.
    package func hasServerKeys() throws -> Bool {
        try rows.counter(rows.keys.keyAllocation) > 1
    }

    /// Whether the cluster's key ring decrypts the server keys and is not older than the state
    /// store.
    package var canDecryptServerKeys: Bool { keys.signer != nil && keys.wrapper != nil }

    /// Returns the number of key IDs that can be allocated before another block is needed.
    ///
    /// Call this while the key partition has a leader on this node, and before requesting a block
    /// from it.
    package mutating func keysLeft() throws -> UInt64 {
        _ = try untrustedKeyIDBound()
        let block = try keyBlock ?? rows.keyBlock()
        keyBlock = block
        return block.remaining
    }

    /// Returns the bound below which lost entries of this partition may have allocated key IDs, or
    /// 0 if nothing was lost.
    ///
    /// A block that was granted before the loss can be delivered again, and must not be reused.
    mutating func untrustedKeyIDBound() throws -> UInt64 {
        if let untrustedKeyIDsBelow { return untrustedKeyIDsBelow }
        let found = try rows.hasLostKeyBlocks() ? keys.nextKeyID() : 0
        untrustedKeyIDsBelow = found
        return found
    }

    /// Adds newly granted blocks from the state store to the cached blocks, without restoring IDs
    /// that have since been allocated.
    package mutating func keyBlockArrived() throws {
        guard var known = keyBlock else { return }
        let newest = known.ranges.last?.upperBound ?? lastKeyID.map { $0 + 1 } ?? 0
        known.ranges += try rows.keyBlock().ranges.filter { $0.lowerBound >= newest }
        keyBlock = known
    }
}

extension MatrixError {
    /// Returns the error for a key whose log entry was lost, after the loss was accepted. `what`
    /// names the owner of the key.
    static func keyLost(_ what: String) -> MatrixError {
        .forbidden(
            "The encryption key of \(what) was lost because of data corruption on the server. Contact your server administrator."
        )
    }
}
