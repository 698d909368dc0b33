import Encryption
package import Homeserver
package import MatrixModel
import MultiRaft
import Primitives
import Synchronization

/// An error that prevents stored data from being served. In contrast to a `MatrixError`, it is not
/// caused by the client.
package enum ReadFailure: Error {
    /// A key has not reached this node yet. Only requests for the affected room or account fail,
    /// with status 503.
    case keyAbsent(UInt64)
    /// The data does not decrypt with the correct key, so it is corrupt.
    case decryptionFailed(String)
}

/// The IDs of the keys from which a content key is derived.
struct ContentKeyID: Hashable {
    static let none = ContentKeyID(room: .none, user: .none, epoch: 0)

    let room: KeyID
    let user: KeyID
    let epoch: UInt32
    var generation = KeyID.none
}

extension ContentKeyID {
    init(_ header: SealedHeader) {
        self.init(room: header.roomKey, user: header.userKey, epoch: header.epoch)
        generation = header.generation
    }

    /// The keys for the search index, which never leaves its node and so ignores generations.
    var forSearch: ContentKeyID { ContentKeyID(room: room, user: user, epoch: epoch) }
}

/// A decryptor for the event content and account items that the leader encrypted. It caches one
/// content key per room and user, and drops all of them when any key is destroyed.
package final class EventDecryptor: Sendable {
    private struct ContentKeyCache: Sendable {
        var keys: [ContentKeyID: ContentKey] = [:]
        var searchKeys: [ContentKeyID: SearchHashKey] = [:]
        var generation: UInt64 = 0
    }

    private static let pairsMax = 16_384
    static let saltCount = 16

    private let lookUp: @Sendable (UInt64) -> KeyLookup
    private let cache = Mutex(ContentKeyCache())

    package init(keys: @escaping @Sendable (UInt64) -> KeyLookup) { lookUp = keys }

    /// Drops the cached content keys. Call this when keys have been destroyed.
    package func clearKeyCache() {
        cache.withLock {
            $0.keys = [:]
            $0.searchKeys = [:]
            $0.generation += 1
        }
    }

    /// Returns the key that signs this server's events.
    func signingKey() throws -> SigningKey {
        let id = ServerSecret.signingSeed.rawValue
        guard case .found(let seed) = lookUp(id), let key = SigningKey.server(seed: seed) else {
            throw ReadFailure.keyAbsent(id)
        }
        return key
    }

    struct DecryptedContent {
        /// A JSON object.
        let content: [UInt8]
        let isErased: Bool
    }

    /// Returns false if one of the event's keys was destroyed, and throws if decryption fails.
    package func canDecrypt(_ event: StoredEvent, in roomID: RoomID) throws -> Bool {
        try !decrypt(EventRow(event), roomID: roomID, version: nil).isErased
    }

    /// Returns the content as clients see it.
    func decrypt(_ row: EventRow, roomID: RoomID, version: RoomVersion?) throws -> DecryptedContent
    {
        if row.redactedBy != nil || row.senderSealed.isEmpty && row.subjectSealed.isEmpty {
            return DecryptedContent(content: Array(row.clear), isErased: false)
        }
        guard let sender = try part(row.senderSealed, of: row, roomID) else {
            return DecryptedContent(
                content: try redactedContent(of: row, version: version),
                isErased: true
            )
        }
        var isErased = false
        var content = merge(row.clear, sender.dropFirst(Self.saltCount))
        if !row.subjectSealed.isEmpty {
            if let subject = try part(row.subjectSealed, of: row, roomID) {
                content = merge(content[...], subject[...])
            } else {
                isErased = true
            }
        }
        return DecryptedContent(content: content, isErased: isErased)
    }

    /// Returns the part of the content that a redaction would preserve.
    func redactedContent(of row: EventRow, version: RoomVersion?) throws -> [UInt8] {
        // The create event is needed to determine the kind of room. Without the encryption event,
        // clients would send plain text. The room's lifetime also stays in effect.
        if ["m.room.create", "m.room.encryption", "m.room.retention"].contains(row.type) {
            return Array(row.clear)
        }
        // The server still enforces these rules, and members must still find a replacement room.
        let rules: [ByteString] = [
            "m.room.power_levels", "m.room.join_rules", "m.room.server_acl", "m.room.tombstone",
        ]
        if row.stateKey == "", rules.contains(row.type) { return Array(row.clear) }
        return try version?.redactedContent(type: row.type.raw, content: Array(row.clear))
            ?? ContentParts.emptyObject
    }

    /// Decrypts one part of an event. Returns nil if its key was destroyed, and no bytes if the
    /// event has no such part.
    private func part(
        _ sealed: ArraySlice<UInt8>,
        of row: EventRow,
        _ roomID: RoomID
    ) throws -> [UInt8]? {
        if sealed.isEmpty { return [] }
        let header = try SealedHeader(of: sealed)
        guard let key = try contentKey(ContentKeyID(header)) else { return nil }
        let binding = ContentBinding(
            room: roomID.raw,
            event: row.eventID.raw,
            type: row.type.raw,
            schema: header.schema
        )
        do throws(SealError) {
            return try ContentSealer.open(sealed, for: binding, with: key)
        } catch {
            throw ReadFailure.decryptionFailed(row.eventID.raw)
        }
    }

    /// Returns the key for the search index's hashes, or nil if one of its keys was destroyed.
    func searchKey(_ pair: ContentKeyID) throws -> SearchHashKey? {
        let (known, generation) = cache.withLock { ($0.searchKeys[pair], $0.generation) }
        if let known { return known }
        guard let made = try contentKey(pair).map({ SearchHashKey($0) }) else { return nil }
        cache.withLock {
            guard $0.generation == generation else { return }
            if $0.searchKeys.count >= Self.pairsMax { $0.searchKeys = [:] }
            $0.searchKeys[pair] = made
        }
        return made
    }

    private func contentKey(_ pair: ContentKeyID) throws -> ContentKey? {
        let (known, generation) = cache.withLock { ($0.keys[pair], $0.generation) }
        if let known { return known }
        guard let room = try secret(pair.room.raw),
            let user = try userKey(pair.user, in: pair.generation)
        else { return nil }
        let made = ContentKey(
            room: RoomKey(id: pair.room, epoch: pair.epoch, secret: room),
            user: user
        )
        cache.withLock {
            // A key may have been destroyed in the meantime, so the derived key is used once and
            // not cached.
            guard $0.generation == generation else { return }
            if $0.keys.count >= Self.pairsMax { $0.keys = [:] }
            $0.keys[pair] = made
        }
        return made
    }

    func key(_ id: UInt64) -> KeyLookup { lookUp(id) }

    private func userKey(_ id: KeyID, in generation: KeyID) throws -> UserKey? {
        guard let stored = try secret(id.raw) else { return nil }
        guard generation != .none else { return UserKey(id: id, secret: stored) }
        return try secret(generation.raw).map {
            UserKey(id: id, secret: stored, generation: (generation, $0))
        }
    }

    private func secret(_ id: UInt64) throws -> SecretKey? {
        switch lookUp(id) {
        case .found(let key): return key
        // A lost key was in a range of the log whose loss was accepted, so no replica will ever
        // have it.
        case .destroyed, .lost: return nil
        case .absent: throw ReadFailure.keyAbsent(id)
        }
    }

    /// Decrypts a delayed event. Returns nil if the key of its room or its sender was destroyed.
    func decrypt(_ row: DelayedEventRow, _ id: DelayedEventID) throws -> DelayedEvent? {
        let header = try SealedHeader(of: row.ciphertext[...])
        guard let key = try contentKey(ContentKeyID(header)) else { return nil }
        let binding = ContentBinding.delayedEvent(id, in: row.roomID)
        guard let bytes = try? ContentSealer.open(row.ciphertext, for: binding, with: key) else {
            throw ReadFailure.decryptionFailed(id.userID.raw)
        }
        return try DelayedEvent(plaintext: bytes)
    }

    /// Returns the length of what `decrypt` returns for an account item, without decrypting it.
    func plaintextCount(of sealed: [UInt8]) throws -> Int? {
        if sealed.isEmpty { return nil }
        let ids = try ItemSealer.keyIDs(of: sealed[...])
        guard try userKey(ids.user, in: ids.generation) != nil else { return nil }
        return try ItemSealer.plaintextCount(of: sealed[...])
    }

    /// Decrypts an account item. Returns nil if the user's key was destroyed.
    func decrypt(_ sealed: [UInt8], for binding: ItemBinding) throws -> [UInt8]? {
        if sealed.isEmpty { return nil }
        let ids = try ItemSealer.keyIDs(of: sealed[...])
        guard let key = try userKey(ids.user, in: ids.generation) else { return nil }
        do throws(SealError) {
            return try ItemSealer.open(sealed, for: binding, with: key)
        } catch {
            throw ReadFailure.decryptionFailed(binding.user)
        }
    }
}

/// Merges two JSON objects, with the members in key order. Both are canonical JSON, so members are
/// copied without parsing. If both contain a key, the value in `first` is used.
func merge(_ first: ArraySlice<UInt8>, _ second: ArraySlice<UInt8>) -> [UInt8] {
    if second.count <= 2 { return first.isEmpty ? ContentParts.emptyObject : Array(first) }
    if first.count <= 2 { return Array(second) }
    let a = topMembers(of: first)
    let b = topMembers(of: second)
    var output: [UInt8] = []
    output.reserveCapacity(first.count + second.count)
    output.append(UInt8(ascii: "{"))
    func add(_ member: ArraySlice<UInt8>) {
        if output.count > 1 { output.append(UInt8(ascii: ",")) }
        output += member
    }
    var (i, j) = (0, 0)
    while i < a.count || j < b.count {
        if j == b.count {
            add(first[a[i].member])
            i += 1
        } else if i == a.count {
            add(second[b[j].member])
            j += 1
        } else if first[a[i].key].elementsEqual(second[b[j].key]) {
            add(first[a[i].member])
            i += 1
            j += 1
        } else if first[a[i].key].lexicographicallyPrecedes(second[b[j].key]) {
            add(first[a[i].member])
            i += 1
        } else {
            add(second[b[j].member])
            j += 1
        }
    }
    output.append(UInt8(ascii: "}"))
    return output
}

/// Returns the byte ranges of the top-level members of a canonical JSON object, and of their keys.
private func topMembers(
    of object: ArraySlice<UInt8>
) -> [(key: Range<Int>, member: Range<Int>)] {
    var found: [(key: Range<Int>, member: Range<Int>)] = []
    var depth = 0
    var isInString = false
    var start = object.startIndex + 1
    var keyEnd: Int?
    var cursor = object.startIndex
    func close(_ end: Int) {
        if let keyEnd, start < end { found.append((start..<keyEnd, start..<end)) }
        keyEnd = nil
    }
    while cursor < object.endIndex {
        let byte = object[cursor]
        if isInString {
            if byte == UInt8(ascii: "\\") {
                cursor += 1
            } else if byte == UInt8(ascii: "\"") {
                isInString = false
                if depth == 1, keyEnd == nil { keyEnd = cursor + 1 }
            }
        } else {
            switch byte {
            case UInt8(ascii: "\""): isInString = true
            case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
            case UInt8(ascii: "}"), UInt8(ascii: "]"):
                depth -= 1
                if depth == 0 { close(cursor) }
            case UInt8(ascii: ",") where depth == 1:
                close(cursor)
                start = cursor + 1
            default: break
            }
        }
        cursor += 1
    }
    return found
}
