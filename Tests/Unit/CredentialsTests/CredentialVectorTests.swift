import Credentials
import Encryption
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Known-answer tests for long-lived credentials. A failure means that users would be locked out.
///
/// The vectors were computed with Python's `hmac` module from the definitions in
/// `Specs/Formats`, not with the code under test.
@Suite("Credential test vectors")
struct CredentialVectorTests {
    private let key = SecretKey((0..<32).map { UInt8($0) })

    @Test("The MACs of a recovery code and an app password match their vectors")
    func recoveryCodeAndAppPassword() {
        let secrets = GeneratedSecrets(key: key)
        let code = secrets.mac("aaaq-eaye-auda-ocaj")
        #expect(hexadecimal(code) == "710fa12edac1ef691446dbf6d01da87b")
        let password = secrets.mac("wap-aaaq-eaye-auda-ocaj-bifq-ydio-b4ib-ceqt")
        #expect(hexadecimal(password) == "23b7fc6ac9881de161ea28ad1351cdba")
    }

    @Test("The MAC of an external identity matches its vector")
    func externalIdentity() {
        let mac = ExternalIdentityHasher(key: key).name(of: "248289761001", at: "example")
        #expect(mac == "hQ-88jvVP0O2lHO2ZQCIYzfCK3C6z9dqRtnklh3PR5M")
    }

    @Test("The user handle of a passkey matches its vector")
    func passkeyUserHandle() throws {
        let options = Passkeys(key: RotatingKey(fixed: key), permanentKey: key).creationOptions(
            for: PasskeyHolder("@alice:example.org", generation: 1, in: Digest(Cipher.sha256([]))),
            at: try #require(RelyingParty(base: "https://example.org")),
            excluding: [],
            now: 0,
            nonce: [UInt8](repeating: 0, count: Cipher.nonceCount)
        )
        #expect(options["user"]?["id"]?.string == "eW_zMsURdVZaiy8LmQhlYwDYrUiHJj7gAX3dURSs4S4")
    }

    @Test("A refresh token and the stored MAC of its secret match their vectors")
    func refreshToken() throws {
        let tokens = RefreshTokens(key: key)
        let secret = [UInt8](repeating: 9, count: 32)
        let expected =
            "wbr_12_CQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJ"
            + "CQkAAAAAAAAAAwAAAAAAAAAAPDpMkY2jVg6KWDgE"
        let minted = tokens.mint(
            .refresh,
            PartitionID(64),
            secret: secret,
            generation: 3,
            expiresAt: 0
        )
        #expect(minted == expected)
        let mac = hexadecimal(try #require(tokens.read(expected, .refresh)).mac)
        #expect(mac == "2aed3dd55e56b72027b697c6a9ce5ce55708d5de5659991ce2c32eccb3b86ddd")
    }
}
