import Encryption
import Primitives
import Testing

private let room = RoomKey(id: KeyID(7), epoch: 3, secret: SecretKey(counting(from: 10, 32)))
private let user = UserKey(id: KeyID(9), secret: SecretKey(counting(from: 70, 32)))
private let binding = ContentBinding(
    room: "!room:example.org",
    event: "$one",
    type: "m.room.message",
    schema: 1
)
private let text = Array(#"{"body":"meet at nine","msgtype":"m.text"}"#.utf8)

/// Tests of the encryption of event content.
@Suite("Content encryption")
struct ContentSealerTests {
    private let key = ContentKey(room: room, user: user)

    @Test("Encrypted content decrypts correctly, and encryption is deterministic")
    func roundTrip() throws {
        let sealed = ContentSealer.seal(text, for: binding, with: key)
        #expect(sealed.count == text.count + ContentSealer.overhead)
        #expect(try ContentSealer.open(sealed, for: binding, with: key) == text)
        #expect(ContentSealer.seal(text, for: binding, with: key) == sealed)
        #expect(try ContentSealer.open([0] + sealed, for: binding, with: key, from: 1) == text)
        let empty = ContentSealer.seal([], for: binding, with: key)
        #expect(try ContentSealer.open(empty, for: binding, with: key) == [])
    }

    @Test("The header of encrypted content identifies its keys, epoch and schema")
    func header() throws {
        let header = try SealedHeader(of: ContentSealer.seal(text, for: binding, with: key)[...])
        #expect(header.roomKey == room.id && header.userKey == user.id)
        #expect(header.epoch == 3 && header.schema == 1)
    }

    @Test("The event key is HKDF over the room key, user key and event ID, as specified")
    func derivation() throws {
        let sealed = ContentSealer.seal(text, for: binding, with: key)
        let prk = Cipher.hkdfExtract(
            salt: user.secret.exposedBytes,
            ikm: room.secret.exposedBytes
        )
        let oneTime = Cipher.hkdfExpand(prk: prk, info: Array("warbler/ev/1$one".utf8), count: 32)
        var aad = ByteWriter()
        aad.raw(sealed[..<23])
        for field in ["!room:example.org", "$one", "m.room.message"] {
            aad.u32(UInt32(field.utf8.count))
            aad.raw(Array(field.utf8))
        }
        let nonce = [UInt8](repeating: 0, count: 12)
        #expect(
            try Cipher.openGCM(key: oneTime, nonce: nonce, aad: aad.bytes, sealed[23...]) == text
        )
    }

    @Test("Every flipped bit and every truncation of encrypted content is rejected")
    func flipped() {
        let sealed = ContentSealer.seal(text, for: binding, with: key)
        for changed in flips(of: sealed) {
            #expect(throws: SealError.self) {
                try ContentSealer.open(changed, for: binding, with: key)
            }
        }
        for count in 0..<sealed.count {
            #expect(throws: SealError.self) {
                try ContentSealer.open(sealed[..<count], for: binding, with: key)
            }
        }
    }

    @Test(
        "Content moved to another room, event, type or schema does not decrypt",
        arguments: [
            ContentBinding(room: "!other:x", event: "$one", type: "m.room.message", schema: 1),
            ContentBinding(
                room: "!room:example.org",
                event: "$two",
                type: "m.room.message",
                schema: 1
            ),
            ContentBinding(
                room: "!room:example.org",
                event: "$one",
                type: "m.room.topic",
                schema: 1
            ),
            ContentBinding(
                room: "!room:example.org",
                event: "$one",
                type: "m.room.message",
                schema: 2
            ),
            ContentBinding(
                room: "!room:example.org$",
                event: "one",
                type: "m.room.message",
                schema: 1
            ),
        ]
    )
    func moved(other: ContentBinding) {
        let sealed = ContentSealer.seal(text, for: binding, with: key)
        #expect(throws: SealError.authenticationFailed) {
            try ContentSealer.open(sealed, for: other, with: key)
        }
    }

    @Test("Decryption requires both the correct room key and the correct user key")
    func separation() {
        let sealed = ContentSealer.seal(text, for: binding, with: key)
        let otherUser = UserKey(id: user.id, secret: SecretKey(counting(from: 71, 32)))
        let otherRoom = RoomKey(id: room.id, epoch: 3, secret: SecretKey(counting(from: 11, 32)))
        let swapped = ContentKey(
            room: RoomKey(id: room.id, epoch: 3, secret: user.secret),
            user: UserKey(id: user.id, secret: room.secret)
        )
        let wrong = [
            ContentKey(room: room, user: otherUser), ContentKey(room: otherRoom, user: user),
            swapped,
        ]
        for key in wrong {
            #expect(throws: SealError.authenticationFailed) {
                try ContentSealer.open(sealed, for: binding, with: key)
            }
        }
    }

    @Test("A binding built from non-contiguous strings produces the same ciphertext")
    func bridged() throws {
        let parts = ["!roo", "m:exam", "ple.org"]
        let joined = ContentBinding(
            room: parts.joined(),
            event: String("$one".reversed().reversed()),
            type: "m.room.message",
            schema: 1
        )
        let sealed = ContentSealer.seal(text, for: joined, with: key)
        #expect(sealed == ContentSealer.seal(text, for: binding, with: key))
    }
}

/// Tests of the encryption of per-user account items.
@Suite("Account item encryption")
struct ItemSealerTests {
    private let binding = ItemBinding(user: "@ann:x", kind: .accountData, name: "m.direct")
    private let salt = counting(from: 40, 16)

    @Test("An encrypted item decrypts correctly, and a different salt changes the ciphertext")
    func roundTrip() throws {
        let sealed = ItemSealer.seal(text, for: binding, with: user, salt: salt)
        #expect(sealed.count == text.count + ItemSealer.overhead)
        #expect(try ItemSealer.open(sealed, for: binding, with: user) == text)
        #expect(try ItemSealer.keyID(of: sealed[...]) == user.id)
        #expect(try ItemSealer.plaintextCount(of: sealed[...]) == text.count)
        let again = ItemSealer.seal(text, for: binding, with: user, salt: counting(from: 41, 16))
        #expect(again.suffix(text.count + 16) != sealed.suffix(text.count + 16))
    }

    @Test("Every flipped bit and every truncation of an encrypted item is rejected")
    func flipped() {
        let sealed = ItemSealer.seal(text, for: binding, with: user, salt: salt)
        for changed in flips(of: sealed) {
            #expect(throws: SealError.self) {
                try ItemSealer.open(changed, for: binding, with: user)
            }
        }
        for count in 0..<sealed.count {
            #expect(throws: SealError.self) {
                try ItemSealer.open(sealed[..<count], for: binding, with: user)
            }
        }
    }

    @Test(
        "An item does not decrypt for another user, kind or name",
        arguments: [
            ItemBinding(user: "@bob:x", kind: .accountData, name: "m.direct"),
            ItemBinding(user: "@ann:x", kind: .profile, name: "m.direct"),
            ItemBinding(user: "@ann:x", kind: .accountData, name: "m.push_rules"),
        ]
    )
    func moved(other: ItemBinding) {
        let sealed = ItemSealer.seal(text, for: binding, with: user, salt: salt)
        #expect(throws: SealError.authenticationFailed) {
            try ItemSealer.open(sealed, for: other, with: user)
        }
    }
}

/// Tests of key wrapping.
@Suite("Key wrapping")
struct KeyWrapTests {
    private let header = WrappedHeader(
        kind: .room,
        id: KeyID(7),
        keyEpoch: 3,
        wrapEpoch: WrapEpoch(number: 11, fingerprint: 1)
    )
    private let wrapKey = SecretKey(counting(from: 200, 32))
    private let nonce = counting(from: 90, 12)

    @Test("A wrapped key unwraps only with its own header")
    func roundTrip() throws {
        let wrapped = KeyWrap.wrap(room.secret, as: header, with: wrapKey, nonce: nonce)
        let opened = try KeyWrap.unwrap(wrapped[...], as: header, with: wrapKey)
        #expect(opened.isSame(as: room.secret))
        #expect(try WrappedHeader(of: wrapped[...]) == header)
        let epoch = header.wrapEpoch
        let others = [
            WrappedHeader(kind: .user, id: KeyID(7), keyEpoch: 3, wrapEpoch: epoch),
            WrappedHeader(kind: .room, id: KeyID(8), keyEpoch: 3, wrapEpoch: epoch),
            WrappedHeader(kind: .room, id: KeyID(7), keyEpoch: 4, wrapEpoch: epoch),
            WrappedHeader(
                kind: .room,
                id: KeyID(7),
                keyEpoch: 3,
                wrapEpoch: WrapEpoch(number: 12, fingerprint: 1)
            ),
            WrappedHeader(
                kind: .room,
                id: KeyID(7),
                keyEpoch: 3,
                wrapEpoch: WrapEpoch(number: 11, fingerprint: 2)
            ),
        ]
        for other in others {
            #expect(throws: SealError.authenticationFailed) {
                try KeyWrap.unwrap(wrapped[...], as: other, with: wrapKey)
            }
        }
    }

    @Test("A wrapped key whose key ID was rewritten does not unwrap, even for that ID")
    func swapped() {
        var wrapped = KeyWrap.wrap(room.secret, as: header, with: wrapKey, nonce: nonce)
        wrapped[9] = 8
        let other = WrappedHeader(
            kind: .room,
            id: KeyID(8),
            keyEpoch: 3,
            wrapEpoch: header.wrapEpoch
        )
        #expect(throws: SealError.authenticationFailed) {
            try KeyWrap.unwrap(wrapped[...], as: other, with: wrapKey)
        }
    }

    @Test("Every flipped bit of a wrapped key is rejected")
    func flipped() {
        let wrapped = KeyWrap.wrap(room.secret, as: header, with: wrapKey, nonce: nonce)
        for changed in flips(of: wrapped) {
            #expect(throws: SealError.self) {
                try KeyWrap.unwrap(changed[...], as: header, with: wrapKey)
            }
        }
    }

    @Test("A longer key can be wrapped but does not unwrap as a 32-byte key")
    func long() throws {
        let bytes = counting(from: 0, 300)
        let server = WrappedHeader(
            kind: .server,
            id: KeyID(1),
            keyEpoch: 0,
            wrapEpoch: header.wrapEpoch
        )
        let wrapped = KeyWrap.wrap(bytes: bytes, as: server, with: wrapKey, nonce: nonce)
        #expect(try KeyWrap.unwrapBytes(wrapped[...], as: server, with: wrapKey) == bytes)
        #expect(throws: SealError.self) {
            try KeyWrap.unwrap(wrapped[...], as: server, with: wrapKey)
        }
    }
}

extension ContentSealer {
    /// Decrypts a ciphertext that begins at `start` in a larger buffer.
    static func open(
        _ bytes: [UInt8],
        for binding: ContentBinding,
        with key: ContentKey,
        from start: Int
    ) throws -> [UInt8] {
        try open(bytes[start...], for: binding, with: key)
    }
}

/// Tests of the encryption with a later server key generation.
@Suite("Encryption after a key rotation")
struct GenerationSealerTests {
    private let rotated = Self.key(generationSecret: 100)
    /// The stored key, and a key with the right IDs that an attacker has derived from a guess.
    private let stolen = [user, Self.key(generationSecret: 101)]

    private static func key(generationSecret byte: UInt8) -> UserKey {
        let secret = SecretKey([UInt8](repeating: byte, count: 32))
        return UserKey(id: user.id, secret: user.secret, generation: (KeyID(300), secret))
    }

    private func damaged(_ sealed: [UInt8]) -> [[UInt8]] {
        Array(flips(of: sealed)) + sealed.indices.map { Array(sealed[..<$0]) }
    }

    @Test("Content names its generation, and decrypts only intact and with that generation")
    func content() throws {
        func open(_ sealed: [UInt8], _ key: UserKey) -> [UInt8]? {
            try? ContentSealer.open(sealed, for: binding, with: ContentKey(room: room, user: key))
        }
        let key = ContentKey(room: room, user: rotated)
        let sealed = ContentSealer.seal(text, for: binding, with: key)
        let golden =
            "0200010000000300000000000000070000000000000009000000000000012c00"
            + "79185a372a3ee9093a89f4d4acdc58b21c2deb31685f8e1a34f11f3cb3b1b742"
            + "95521b3a8c1f8b5d1efd972bf0d3b190e2dfa6bcfe7822de37"
        #expect(sealed == hex(golden))
        #expect(open(sealed, rotated) == text)
        #expect(stolen.allSatisfy { open(sealed, $0) == nil })
        #expect(damaged(sealed).allSatisfy { open($0, rotated) == nil })
    }

    @Test("An item names its generation, and decrypts only intact and with that generation")
    func item() throws {
        let binding = ItemBinding(user: "@ann:x", kind: .accountData, name: "m.direct")
        func open(_ sealed: [UInt8], _ key: UserKey) -> [UInt8]? {
            try? ItemSealer.open(sealed, for: binding, with: key)
        }
        let sealed = ItemSealer.seal(text, for: binding, with: rotated, salt: counting(from: 0, 16))
        let golden =
            "020000000000000009000102030405060708090a0b0c0d0e0f00000000000001"
            + "2c79ec7f1674326e47d68a077ff19d1477032cf38f3b97374616525a34bfb0ff"
            + "243775d2fdd33bbd352c838e13c343dd8f26e869cf91b676fbf7c0"
        #expect(sealed == hex(golden))
        #expect(try ItemSealer.plaintextCount(of: sealed[...]) == text.count)
        #expect(open(sealed, rotated) == text)
        #expect(stolen.allSatisfy { open(sealed, $0) == nil })
        #expect(damaged(sealed).allSatisfy { open($0, rotated) == nil })
    }
}
