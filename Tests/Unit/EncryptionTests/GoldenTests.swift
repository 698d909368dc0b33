import Encryption
import Primitives
import Testing

/// Golden bytes produced by an independent implementation of `Specs/Formats`.
///
/// They must never change, because data encrypted today must still decrypt in ten years. A new
/// format version gets its own golden value.
@Suite("Golden bytes of the encrypted formats")
struct GoldenTests {
    private let room = RoomKey(id: KeyID(7), epoch: 3, secret: SecretKey(counting(from: 10, 32)))
    private let user = UserKey(id: KeyID(9), secret: SecretKey(counting(from: 70, 32)))
    private let text = Array(#"{"body":"meet at nine","msgtype":"m.text"}"#.utf8)

    @Test("Encrypted content, version 1, matches its golden bytes")
    func content() {
        let binding = ContentBinding(
            room: "!room:example.org",
            event: "$one",
            type: "m.room.message",
            schema: 1
        )
        let sealed = ContentSealer.seal(
            text,
            for: binding,
            with: ContentKey(room: room, user: user)
        )
        #expect(
            sealed
                == hex(
                    "010001000000030000000000000007000000000000000997ae8147401543552e"
                        + "dc3abfec1eef480033103975cf73944e050688c8a3c24a1b4c8746aaf47c1976"
                        + "ffed3e69b1f3ecc35cf998c8bc2c46d7a5"
                )
        )
    }

    @Test("An encrypted account item, version 1, matches its golden bytes")
    func item() {
        let sealed = ItemSealer.seal(
            text,
            for: ItemBinding(user: "@ann:x", kind: .accountData, name: "m.direct"),
            with: user,
            salt: counting(from: 40, 16)
        )
        #expect(
            sealed
                == hex(
                    "01000000000000000928292a2b2c2d2e2f303132333435363743318196e8edb6"
                        + "49c574399cb9a42ab01d546dc2627bffa12d3e0bbb05a40af08d56a947884f95"
                        + "a68884035c31da452cae3ec7dcff8527012588"
                )
        )
    }

    @Test("A wrapped key, version 2, matches its golden bytes")
    func wrapped() {
        let wrapKey = SecretKey(counting(from: 200, 32))
        let header = WrappedHeader(
            kind: .room,
            id: KeyID(7),
            keyEpoch: 3,
            wrapEpoch: WrapEpoch(11, of: wrapKey)
        )
        let wrapped = KeyWrap.wrap(
            room.secret,
            as: header,
            with: wrapKey,
            nonce: counting(from: 90, 12)
        )
        #expect(
            wrapped
                == hex(
                    "02010000000000000007000000030000000be7f551cd0d5486115a5b5c5d5e5f"
                        + "606162636465329de5c8acd57d61384a793044b152293d09935dcb5e473676e4"
                        + "1b860d4c84296381e7ca3e73aa8e8bc0e5b687ba3fc5"
                )
        )
    }

    /// Returns a fake random source whose bytes count up across calls.
    private func countingSource() -> (Int) -> [UInt8] {
        var drawn = 0
        return { count in
            defer { drawn += count }
            return counting(from: UInt8(truncatingIfNeeded: drawn), count)
        }
    }

    @Test("A node key ring file, version 2, matches its golden SHA-256 digest")
    func nodeRing() {
        let ring = KeyRing.create(
            root: SecretKey(counting(from: 1, 32)),
            milliseconds: 1000,
            random: countingSource()
        )
        let file = ring.encoded(nonce: counting(from: 50, 12))
        #expect(file.count == 324)
        #expect(
            Cipher.sha256(file)
                == hex("8653db04f8d7639dfc1fc8fba132548f280a798de5a52e5fb727b413ab2644a8")
        )
    }

    /// A key ring with one active epoch and one that is not yet active.
    private var clusterRing: ClusterKeyRing {
        ClusterKeyRing.create(
            root: SecretKey(counting(from: 1, 32)),
            milliseconds: 1000,
            random: countingSource()
        )
        .beginning(above: 0, milliseconds: 2000) { counting(from: 100, $0) }
    }

    @Test("A cluster key ring file, version 2, matches its golden SHA-256 digest")
    func clusterRingFile() {
        let file = clusterRing.encoded(nonce: counting(from: 50, 12))
        #expect(file.count == 267)
        #expect(
            Cipher.sha256(file)
                == hex("aaeb3a349f773ed64ee3e1092351a9910322c16adfce5feb7aec17bfd9f20130")
        )
    }

    @Test("Key ring sync messages, version 1, match their golden bytes")
    func exchange() throws {
        let handover = hex(
            "01202122232425262728292a2b2c2d2e2f0000000102000000010200000000000003e8"
                + "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
                + "000000020100000000000007d0"
                + "6465666768696a6b6c6d6e6f707172737475767778797a7b7c7d7e7f80818283"
        )
        #expect(clusterRing.handover.encoded == handover)
        #expect(try KeyRingHandover(handover).encoded == handover)
        let report = hex(
            "01202122232425262728292a2b2c2d2e2f0000000000000002000000070000000102"
                + "00000001a267021ea302f04d000000025907efa12cc64814"
        )
        #expect(clusterRing.report(rewrapEpoch: 7).encoded == report)
        #expect(try KeyRingReport(report) == clusterRing.report(rewrapEpoch: 7))

        let message = KeyRingSyncMessage(
            from: ReplicaID(1),
            to: ReplicaID(300),
            report: clusterRing.report(rewrapEpoch: 7),
            acknowledged: KeyRingReport.Edition(generation: 5, rewrapEpoch: 6),
            needsReply: true,
            handover: clusterRing.handover
        )
        let receivedBytes = hex("00000000000000050000000601")
        let bytes = hex("0101ac02") + receivedBytes + report + [1] + handover
        #expect(message.withVersion() == bytes)
        #expect(try KeyRingSyncMessage(versioned: bytes[...]) == message)
        for end in bytes.indices {
            #expect(throws: DecodeError.self) { try KeyRingSyncMessage(versioned: bytes[..<end]) }
        }
        let request = KeyDestructionRequest(
            clusterRing.clusterID,
            from: ReplicaID(1),
            to: ReplicaID(300),
            isDone: true
        )
        let requestBytes = hex("01202122232425262728292a2b2c2d2e2f" + "01ac02" + "01")
        #expect(request.withVersion() == requestBytes)
        #expect(try KeyDestructionRequest(versioned: requestBytes[...]) == request)
    }

    @Test("No description or dump of a key ring sync message reveals a key")
    func descriptionsHideKeys() {
        let message = KeyRingSyncMessage(
            from: ReplicaID(1),
            to: ReplicaID(2),
            report: clusterRing.report(),
            acknowledged: .none,
            needsReply: true,
            handover: clusterRing.handover
        )
        var dumped = ""
        dump(message, to: &dumped)
        for text in ["\(message)", String(reflecting: message), dumped] {
            #expect(text.contains("(secret)") || text == dumped)
            // The first key begins with 0, 1, 2, 3 and the second with 100, 101, 102, 103.
            #expect(!text.contains("1, 2, 3") && !text.contains("100, 101, 102"))
            #expect(!text.contains("00010203") && !text.contains("64656667"))
        }
    }
}
