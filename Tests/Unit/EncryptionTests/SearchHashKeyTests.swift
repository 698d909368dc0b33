import Encryption
import Testing

/// Known-answer tests of the search index's token hashes.
@Suite("Search hash keys")
struct SearchHashKeyTests {
    private func key(room: UInt8, user: UInt8) -> SearchHashKey {
        SearchHashKey(
            ContentKey(
                room: RoomKey(id: KeyID(1), epoch: 1, secret: SecretKey(counting(from: room, 32))),
                user: UserKey(id: KeyID(2), secret: SecretKey(counting(from: user, 32)))
            )
        )
    }

    @Test("The hash equals the eight-byte vector of the SipHash reference implementation")
    func sipHash() {
        let key = SearchHashKey(secret: SecretKey(counting(from: 0, 32)))
        #expect(key.hashes(of: [0x0706_0504_0302_0100]) == [0x93F5_F579_9A93_2462])
    }

    /// The vector was computed with Python's `hmac` and `openssl mac SIPHASH`.
    @Test("A token's hash depends on both the room's key and the sender's key")
    func derivation() {
        let expected: [UInt64] = [0x5752_BBF0_F214_19B0]
        #expect(key(room: 0, user: 32).hashes(of: [1]) == expected)
        #expect(key(room: 1, user: 32).hashes(of: [1]) != expected)
        #expect(key(room: 0, user: 33).hashes(of: [1]) != expected)
    }
}
