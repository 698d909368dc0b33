import Credentials
import Encryption
import GatewayTestSupport
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let passkeys = Passkeys(
    key: RotatingKey(fixed: SecretKey([UInt8](repeating: 7, count: 32))),
    permanentKey: SecretKey([UInt8](repeating: 7, count: 32))
)
private let browser = Digest([UInt8](repeating: 3, count: 32)[...])
private let alice = PasskeyHolder("@alice:t", generation: 5, in: browser)
private let now: WallTime = 1_000_000

private func nonce(_ byte: UInt8) -> [UInt8] { [UInt8](repeating: byte, count: 12) }
private func base64(_ text: String) -> String { Base64.encode(Array(text.utf8), urlSafe: true) }

/// Tests of WebAuthn registration and authentication.
@Suite("Passkeys")
struct PasskeyTests {
    private let site: RelyingParty

    init() throws { site = try #require(RelyingParty(base: "http://localhost:8008")) }

    private func registrationOptions(besides known: [Passkeys.RegisteredPasskey] = []) -> JSONValue
    {
        passkeys.creationOptions(for: alice, at: site, excluding: known, now: now, nonce: nonce(1))
    }

    private func authenticationOptions(by known: [Passkeys.RegisteredPasskey]) -> JSONValue {
        passkeys.requestOptions(for: alice, at: site, by: known, now: now, nonce: nonce(2))
    }

    private func add(_ passkey: SoftPasskey) throws(PasskeyError) -> Passkeys.RegisteredPasskey {
        try passkeys.verifyRegistration(
            passkey.made(for: registrationOptions()),
            by: alice,
            at: site,
            now: now
        )
    }

    // MARK: Independent test vectors

    @Test(
        "Responses from independent implementations are accepted for each key type",
        arguments: PasskeyVector.all
    )
    func golden(vector: PasskeyVector) throws {
        let site = try #require(RelyingParty(base: "https://chat.example.org"))
        let adding = passkeys.creationOptions(
            for: alice,
            at: site,
            excluding: [],
            now: now,
            nonce: nonce(1)
        )
        #expect(adding["challenge"]?.string == PasskeyVector.registrationChallenge)
        func filled(_ data: String, _ challenge: String) -> String {
            base64(data.split(separator: "%").joined(separator: challenge))
        }
        let client = filled(vector.clientDataToAdd, PasskeyVector.registrationChallenge)
        let made = try passkeys.verifyRegistration(
            client + "." + vector.dataToAdd,
            by: alice,
            at: site,
            now: now
        )
        #expect(Base64.encode(made.id, urlSafe: true) == vector.id)

        let proving = passkeys.requestOptions(
            for: alice,
            at: site,
            by: [made],
            now: now,
            nonce: nonce(2)
        )
        #expect(proving["challenge"]?.string == PasskeyVector.authenticationChallenge)
        #expect(proving["allowCredentials"]?.elements?.first?["id"]?.string == vector.id)
        let parts = [
            vector.id, filled(vector.clientDataToProve, PasskeyVector.authenticationChallenge),
            vector.dataToProve,
        ]
        func prove(_ signature: String) throws -> Passkeys.Assertion {
            try passkeys.verifyAssertion(
                (parts + [signature]).joined(separator: "."),
                by: alice,
                at: site,
                credentials: [made],
                now: now
            )
        }
        let proof = try prove(vector.signature)
        #expect(proof.id == made.id && proof.signCount == vector.signCount)
        #expect(proof.challengeExpiresAt == now.adding(milliseconds: 300_000))
        // Changing one character in the middle invalidates the signature.
        var forged = Array(vector.signature)
        forged[30] = forged[30] == "A" ? "B" : "A"
        #expect(throws: PasskeyError.wrongSignature) { try prove(String(forged)) }
    }

    // MARK: Rejected responses

    /// Each response is correctly signed and has exactly one fault.
    @Test(
        "A response is rejected if it is malformed, is for another site or purpose, or lacks user presence"
    )
    func wrong() throws {
        let good = try SoftPasskey()
        let known = try add(good)
        let faults: [(PasskeyError, (inout SoftPasskey) -> Void)] = [
            (.wrongOrigin, { $0.origin = "https://localhost:8008" }),
            (.wrongOrigin, { $0.origin = "http://localhost" }),
            (.wrongOrigin, { $0.origin = "http://localhost.evil.org:8008" }),
            (.wrongOrigin, { $0.host = "evil.org" }),
            (.wrongOrigin, { $0.more = #","crossOrigin":true"# }),
            (.wrongOrigin, { $0.more = #","crossOrigin":"false""# }),
            (.wrongOrigin, { $0.more = #","topOrigin":"http://localhost:8008""# }),
            (.wrongPurpose, { $0.type = "payment.get" }),
            (.userNotPresent, { $0.flags = 0b100 }),
            (.malformed, { $0.flags |= 1 << 4 }),
            (.malformed, { $0.trailing = [0] }),
            // These extensions are truncated, nested too deeply, or declare a length beyond the
            // input.
            (.malformed, { $0.flags |= 1 << 7 }),
            (
                .malformed,
                {
                    $0.flags |= 1 << 7
                    $0.trailing = [UInt8](repeating: 0x81, count: 9) + [0]
                }
            ),
            (
                .malformed,
                {
                    $0.flags |= 1 << 7
                    $0.trailing = [0xBB] + [UInt8](repeating: 0xFF, count: 8)
                }
            ),
            (.malformed, { $0.trailing = [UInt8](repeating: 0, count: 5_000) }),
            (.malformed, { $0.more = #","type":"webauthn.get""# }),
            (.malformed, { $0.more = #","x":"\#(String(repeating: "x", count: 5_000))""# }),
        ]
        for (refusal, corrupt) in faults {
            var bad = good
            corrupt(&bad)
            #expect(throws: refusal) { try add(bad) }
            #expect(throws: refusal) {
                try passkeys.verifyAssertion(
                    try bad.assertion(to: authenticationOptions(by: [known])),
                    by: alice,
                    at: site,
                    credentials: [known],
                    now: now
                )
            }
        }
        // Browsers sometimes add fields, and authenticators add extensions that were not requested.
        var other = good
        other.more = #","crossOrigin":false,"other_keys_can_be_added_here":"do not compare""#
        other.flags = 0b1001_1001
        other.trailing = [0xA1, 0x61, 0x61, 0x81, 0x01]
        _ = try add(other)
        _ = try passkeys.verifyAssertion(
            try other.assertion(to: authenticationOptions(by: [known])),
            by: alice,
            at: site,
            credentials: [known],
            now: now
        )
    }

    @Test("A challenge is valid for five minutes, for one user in one browser, and for one purpose")
    func challenges() throws {
        var passkey = try SoftPasskey()
        let known = try add(passkey)
        let made = passkey.made(for: registrationOptions())
        let assertion = try passkey.assertion(to: authenticationOptions(by: [known]))
        func count(_ holder: PasskeyHolder, at time: WallTime, by all: Passkeys = passkeys) throws {
            _ = try all.verifyRegistration(made, by: holder, at: site, now: time)
            _ = try all.verifyAssertion(
                assertion,
                by: holder,
                at: site,
                credentials: [known],
                now: time
            )
        }
        func refuse(_ holder: PasskeyHolder, at time: WallTime, by all: Passkeys = passkeys) {
            #expect(throws: PasskeyError.stale) {
                try all.verifyRegistration(made, by: holder, at: site, now: time)
            }
            #expect(throws: PasskeyError.stale) {
                try all.verifyAssertion(
                    assertion,
                    by: holder,
                    at: site,
                    credentials: [known],
                    now: time
                )
            }
        }
        try count(alice, at: now.adding(milliseconds: 300_000))
        refuse(alice, at: now.adding(milliseconds: 300_001))
        refuse(PasskeyHolder("@mallory:t", generation: 5, in: browser), at: now)
        refuse(PasskeyHolder("@alice:t", generation: 6, in: browser), at: now)
        refuse(PasskeyHolder("@alice:t", generation: 5, in: .zero), at: now)
        refuse(
            alice,
            at: now,
            by: Passkeys(
                key: RotatingKey(fixed: SecretKey([UInt8](repeating: 8, count: 32))),
                permanentKey: SecretKey([UInt8](repeating: 8, count: 32))
            )
        )

        // A registration challenge cannot be used for authentication, nor the reverse.
        let swapped = try passkey.assertion(to: registrationOptions())
        #expect(throws: PasskeyError.stale) {
            try passkeys.verifyAssertion(
                swapped,
                by: alice,
                at: site,
                credentials: [known],
                now: now
            )
        }
        #expect(throws: PasskeyError.stale) {
            try passkeys.verifyRegistration(
                passkey.made(for: authenticationOptions(by: [])),
                by: alice,
                at: site,
                now: now
            )
        }
        // The server never issued this challenge.
        let made2 = passkey.made(for: ["challenge": "AAAA"])
        #expect(throws: PasskeyError.stale) {
            try passkeys.verifyRegistration(made2, by: alice, at: site, now: now)
        }
    }

    @Test("A challenge has the same ID whichever passkey signs it, so it can be used only once")
    func names() throws {
        var (one, other) = (try SoftPasskey(1), try SoftPasskey(2))
        let known = [try add(one), try add(other)]
        let options = authenticationOptions(by: known)
        func prove(_ assertion: String) throws -> [UInt8] {
            try passkeys.verifyAssertion(
                assertion,
                by: alice,
                at: site,
                credentials: known,
                now: now
            ).challenge
        }
        let name = try prove(try one.assertion(to: options))
        #expect(try prove(try other.assertion(to: options)) == name)
        let next = passkeys.requestOptions(
            for: alice,
            at: site,
            by: known,
            now: now,
            nonce: nonce(9)
        )
        #expect(try prove(try other.assertion(to: next)) != name)
    }

    @Test("A signature counter must increase, unless it always stays at 0")
    func counts() throws {
        var passkey = try SoftPasskey()
        let made = try add(passkey)
        let options = authenticationOptions(by: [made])
        func prove(_ assertion: String, after count: UInt32) throws -> UInt32 {
            let known = Passkeys.RegisteredPasskey(
                id: made.id,
                publicKey: made.publicKey,
                signCount: count
            )
            return try passkeys.verifyAssertion(
                assertion,
                by: alice,
                at: site,
                credentials: [known],
                now: now
            )
            .signCount
        }
        passkey.signCount = 6
        let seventh = try passkey.assertion(to: options)
        #expect(try prove(seventh, after: 0) == 7)
        #expect(try prove(seventh, after: 6) == 7)
        for count: UInt32 in [7, 8] {
            #expect(throws: PasskeyError.cloned) { try prove(seventh, after: count) }
        }
        passkey.signCount = nil
        let uncounted = try passkey.assertion(to: options)
        #expect(try prove(uncounted, after: 0) == 0)
        #expect(throws: PasskeyError.cloned) { try prove(uncounted, after: 1) }
    }

    @Test("Another user's passkey is rejected, even with the ID of a registered one")
    func foreign() throws {
        var (mine, foreign) = (try SoftPasskey(1), try SoftPasskey(2))
        let known = try add(mine)
        let options = authenticationOptions(by: [known])
        func prove(_ assertion: String) throws {
            _ = try passkeys.verifyAssertion(
                assertion,
                by: alice,
                at: site,
                credentials: [known],
                now: now
            )
        }
        try prove(try mine.assertion(to: options))
        #expect(throws: PasskeyError.unknownPasskey) {
            try prove(try foreign.assertion(to: options))
        }
        foreign.id = mine.id
        #expect(throws: PasskeyError.wrongSignature) {
            try prove(try foreign.assertion(to: options))
        }
    }

    @Test("A truncated response or a response with trailing data is rejected")
    func cut() throws {
        var passkey = try SoftPasskey()
        let known = try add(passkey)
        let made = passkey.made(for: registrationOptions())
        let assertion = try passkey.assertion(to: authenticationOptions(by: [known]))
        func refuse(_ text: String) {
            #expect(throws: PasskeyError.self) {
                try passkeys.verifyRegistration(text, by: alice, at: site, now: now)
            }
            #expect(throws: PasskeyError.self) {
                try passkeys.verifyAssertion(
                    text,
                    by: alice,
                    at: site,
                    credentials: [known],
                    now: now
                )
            }
        }
        for text in [made, assertion] {
            // The last Base64 character has unused bits, so the test removes whole bytes.
            for count in stride(from: 0, to: text.count - 1, by: 3) {
                refuse(String(text.prefix(count)))
            }
            for other in [text + ".", "." + text, text + ".AAAA", text + "=!", text + "AAAA"] {
                refuse(other)
            }
        }
        refuse(String(repeating: "A", count: 100_000))
        refuse(String(repeating: ".", count: 10_000))
    }

    @Test("Only valid public keys of the requested algorithms are accepted")
    func keys() throws {
        func key(_ corrupt: (inout [UInt8]) -> Void) throws -> [UInt8] {
            // This is the P-256 base point, which is no real user's key because its private key is
            // 1.
            let x = try #require(
                hexadecimalBytes("6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296")
            )
            let y = try #require(
                hexadecimalBytes("4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5")
            )
            var bytes: [UInt8] =
                [0xA5, 0x01, 0x02, 0x03, 0x26, 0x20, 0x01, 0x21, 0x58, 0x20] + x
                + [0x22, 0x58, 0x20] + y
            corrupt(&bytes)
            return bytes
        }
        func add(_ key: [UInt8]) throws {
            var passkey = try SoftPasskey()
            passkey.publicKey = key
            _ = try self.add(passkey)
        }
        try add(try key { _ in })
        let faults: [(PasskeyError, (inout [UInt8]) -> Void)] = [
            // These keys use ES384, another key type and another curve.
            (.unsupportedKey, { $0.replaceSubrange(4...4, with: [0x38, 0x22]) }),
            (.unsupportedKey, { $0[2] = 0x01 }),
            (.unsupportedKey, { $0[6] = 0x02 }),
            // This point is not on the curve.
            (.unsupportedKey, { $0[$0.count - 1] ^= 1 }),
            // One coordinate has the wrong label, and one appears twice.
            (.unsupportedKey, { $0[42] = 0x23 }),
            (.malformed, { $0[42] = 0x21 }),
            // These are a value that is not a map, an indefinite-length map and a map with too high
            // a count.
            (.malformed, { $0 = [0x01] }),
            (.malformed, { $0[0] = 0xBF }),
            (.malformed, { $0[0] = 0xA6 }),
            (.malformed, { $0 = [] }),
        ]
        for (refusal, corrupt) in faults {
            #expect(throws: refusal) { try add(try key(corrupt)) }
        }
        for count in [0, 1_024] {
            var passkey = try SoftPasskey()
            passkey.id = [UInt8](repeating: 1, count: count)
            #expect(throws: PasskeyError.malformed) { try self.add(passkey) }
        }
    }

    // MARK: Supported origins

    @Test(
        "Passkeys are available on a domain name with HTTPS and on localhost",
        arguments: [
            ("https://chat.example.org", "https://chat.example.org", "chat.example.org"),
            ("https://Chat.Example.org:443/m", "https://chat.example.org", "chat.example.org"),
            ("https://chat:8448", "https://chat:8448", "chat"),
            ("http://localhost", "http://localhost", "localhost"),
            ("http://localhost:80", "http://localhost", "localhost"),
            ("http://localhost:8008", "http://localhost:8008", "localhost"),
        ]
    )
    func places(base: String, origin: String, host: String) throws {
        let site = try #require(RelyingParty(base: base))
        #expect(site.origin == origin && site.host == host)
    }

    @Test(
        "Passkeys are not available on IP addresses, plain HTTP or malformed URLs",
        arguments: [
            "http://chat.example.org", "https://192.0.2.7", "https://[2001:db8::1]",
            "http://127.0.0.1:8008", "http://[::1]:8008", "https://bücher.example",
            "https://chat.example.org:x", "https://me@chat.example.org", "https://",
            "http://localhost.example.org", "chat.example.org", "",
        ]
    )
    func nowhere(base: String) { #expect(RelyingParty(base: base) == nil) }
}
