/// The ID of a key in the key partition. IDs are allocated in blocks and never reused. Zero means
/// no key.
package struct KeyID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let raw: UInt64
    package init(_ raw: UInt64) { self.raw = raw }
    package static let none = KeyID(0)
    package static func < (a: KeyID, b: KeyID) -> Bool { a.raw < b.raw }
    package var description: String { String(raw) }
}

/// The key of one room for one key epoch. Destroying it makes the room unreadable.
package struct RoomKey: Sendable, CustomStringConvertible, CustomReflectable {
    package let id: KeyID
    /// The number of this key among the room's keys, from 1. Every ciphertext is bound to it.
    package let epoch: UInt32
    package let secret: SecretKey

    package init(id: KeyID, epoch: UInt32, secret: SecretKey) {
        self.id = id
        self.epoch = epoch
        self.secret = secret
    }

    package var description: String { "room key \(id)" }
    package var customMirror: Mirror { Mirror(self, children: ["id": id]) }
}

/// The key of one user. Destroying it makes everything this user wrote unreadable.
package struct UserKey: Sendable, CustomStringConvertible, CustomReflectable {
    package let id: KeyID
    /// The key ID of the server key generation to which `secret` is bound, or `.none`.
    package let generation: KeyID
    package let secret: SecretKey

    /// Creates the key of the first server key generation, which is the stored key itself.
    package init(id: KeyID, secret: SecretKey) {
        self.id = id
        generation = .none
        self.secret = secret
    }

    /// Derives the key of a later server key generation from the stored key.
    package init(id: KeyID, secret: SecretKey, generation: (id: KeyID, secret: SecretKey)) {
        self.id = id
        self.generation = generation.id
        self.secret = secret.bound(toGeneration: generation.secret)
    }

    package var description: String { "user key \(id)" }
    package var customMirror: Mirror { Mirror(self, children: ["id": id]) }
}

/// The pseudorandom key derived from a room key and a user key.
///
/// Caching it saves one of the two HMACs per event. Discard it when either key is destroyed.
package struct ContentKey: Sendable, CustomStringConvertible, CustomReflectable {
    package let roomKey: KeyID
    package let userKey: KeyID
    package let epoch: UInt32
    /// The generation of the user key.
    package let generation: KeyID
    let pseudoRandomKey: SecretKey

    /// HKDF-Extract with the user key as salt and the room key as input (RFC 5869).
    package init(room: RoomKey, user: UserKey) {
        roomKey = room.id
        userKey = user.id
        epoch = room.epoch
        generation = user.generation
        pseudoRandomKey = extract(salt: user.secret, from: room.secret)
    }

    package var description: String { "content key \(roomKey)/\(userKey)" }
    package var customMirror: Mirror { Mirror(self, children: []) }
}
