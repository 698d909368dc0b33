import Credentials
import Encryption
import MatrixModel
import Primitives
import Testing

/// Tests which server key generations encrypt and verify credentials.
@Suite("Rotating keys")
struct RotatingKeyTests {
    /// Returns a key with `count` generations, of which the first `compromised` are compromised.
    private func key(_ count: UInt8, compromised: UInt8 = 0) -> RotatingKey {
        let generations = (0..<count).map {
            ServerKeyGeneration(
                number: UInt32($0),
                secret: SecretKey([UInt8](repeating: $0, count: 32)),
                isCompromised: $0 < compromised
            )
        }
        return RotatingKey(placeholder: SecretKey([UInt8](repeating: 99, count: 32))) {
            generations
        }
    }

    private func opens(_ sealer: RotatingKey, with opener: RotatingKey) -> Bool {
        let text = EncryptedTokenCodec(key: sealer, for: .loginForm)
            .seal([1], until: .distantFuture, nonce: [UInt8](repeating: 0, count: 12))
        return EncryptedTokenCodec(key: opener, for: .loginForm).open(text.utf8, now: .zero) != nil
    }

    @Test(
        "A routine rotation keeps earlier tokens valid, and earlier keys cannot read later tokens"
    )
    func routine() {
        #expect(opens(key(1), with: key(3)))
        #expect(!opens(key(3), with: key(2)))
        #expect(key(3).oldest.generation == 0)
    }

    @Test("A compromised generation verifies nothing")
    func compromise() {
        #expect(!opens(key(2), with: key(4, compromised: 2)))
        #expect(opens(key(3), with: key(4, compromised: 2)))
        #expect(key(4, compromised: 2).oldest.generation == 2)
    }

    @Test("A node that lacks the new generation does not fall back to a compromised one")
    func missingGeneration() {
        let waiting = key(1, compromised: 1)
        #expect(!opens(key(1), with: waiting))
        #expect(!opens(waiting, with: key(1)))
        #expect(waiting.oldest.key.exposedBytes != key(1).oldest.key.exposedBytes)
    }

    @Test("A stored TOTP secret names its generation, and has no suffix in generation 0")
    func authenticator() {
        let secret = [UInt8](repeating: 7, count: TOTP.secretCount)
        #expect(TOTP.stored(secret, keyGeneration: 0) == secret)
        #expect(TOTP.stored(secret, keyGeneration: 258) == secret + [0, 0, 1, 2])
        #expect(TOTP.parse(stored: secret) == (secret, 0))
        #expect(TOTP.parse(stored: secret + [0, 0, 1, 2]) == (secret, 258))
    }
}
