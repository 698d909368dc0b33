import Encryption
import GatewayTestSupport
import Identity
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let passkeys = Passkeys(key: SecretKey([UInt8](repeating: 7, count: 32)))
private let browser = Digest([UInt8](repeating: 3, count: 32)[...])
private let alice = PasskeyHolder("@alice:t", generation: 5, in: browser)
private let now: WallTime = 1_000_000

private func nonce(_ byte: UInt8) -> [UInt8] { [UInt8](repeating: byte, count: 12) }
private func base64(_ text: String) -> String { Base64.encode(Array(text.utf8), urlSafe: true) }

@Suite("Passkeys")
struct PasskeyTests {
    private let site: PasskeySite

    init() throws { site = try #require(PasskeySite(base: "http://localhost:8008")) }

    private func wishToAdd(besides known: [Passkeys.Known] = []) -> JSONValue {
        passkeys.wishToAdd(for: alice, at: site, besides: known, now: now, nonce: nonce(1))
    }

    private func wishToProve(by known: [Passkeys.Known]) -> JSONValue {
        passkeys.wishToProve(for: alice, at: site, by: known, now: now, nonce: nonce(2))
    }

    private func add(_ passkey: SoftPasskey) throws(PasskeyRefusal) -> Passkeys.Known {
        try passkeys.added(passkey.made(for: wishToAdd()), by: alice, at: site, now: now)
    }

    // MARK: By another hand

    @Test("What others made counts, by each kind of key", arguments: PasskeyVector.all)
    func golden(vector: PasskeyVector) throws {
        let site = try #require(PasskeySite(base: "https://chat.example.org"))
        let adding = passkeys.wishToAdd(
            for: alice,
            at: site,
            besides: [],
            now: now,
            nonce: nonce(1)
        )
        #expect(adding["challenge"]?.string == PasskeyVector.questionToAdd)
        func filled(_ data: String, _ question: String) -> String {
            base64(data.split(separator: "%").joined(separator: question))
        }
        let client = filled(vector.clientDataToAdd, PasskeyVector.questionToAdd)
        let made = try passkeys.added(
            client + "." + vector.dataToAdd,
            by: alice,
            at: site,
            now: now
        )
        #expect(Base64.encode(made.id, urlSafe: true) == vector.id)

        let proving = passkeys.wishToProve(
            for: alice,
            at: site,
            by: [made],
            now: now,
            nonce: nonce(2)
        )
        #expect(proving["challenge"]?.string == PasskeyVector.questionToProve)
        #expect(proving["allowCredentials"]?.elements?.first?["id"]?.string == vector.id)
        let parts = [
            vector.id, filled(vector.clientDataToProve, PasskeyVector.questionToProve),
            vector.dataToProve,
        ]
        func prove(_ signature: String) throws -> Passkeys.Proof {
            try passkeys.proved(
                (parts + [signature]).joined(separator: "."),
                by: alice,
                at: site,
                known: [made],
                now: now
            )
        }
        let proof = try prove(vector.signature)
        #expect(proof.id == made.id && proof.signCount == vector.signCount)
        #expect(proof.questionEndsAt == now.adding(milliseconds: 300_000))
        // Another letter in its middle.
        var forged = Array(vector.signature)
        forged[30] = forged[30] == "A" ? "B" : "A"
        #expect(throws: PasskeyRefusal.wrongSignature) { try prove(String(forged)) }
    }

    // MARK: What is refused

    /// All is as it should be but for one thing, which the passkey signs.
    @Test("An answer for another site or purpose, or that nobody gave, does not count")
    func wrong() throws {
        let good = try SoftPasskey()
        let known = try add(good)
        let wrongs: [(PasskeyRefusal, (inout SoftPasskey) -> Void)] = [
            (.otherSite, { $0.origin = "https://localhost:8008" }),
            (.otherSite, { $0.origin = "http://localhost" }),
            (.otherSite, { $0.origin = "http://localhost.evil.org:8008" }),
            (.otherSite, { $0.host = "evil.org" }),
            (.otherSite, { $0.more = #","crossOrigin":true"# }),
            (.otherSite, { $0.more = #","crossOrigin":"false""# }),
            (.otherSite, { $0.more = #","topOrigin":"http://localhost:8008""# }),
            (.otherPurpose, { $0.type = "payment.get" }),
            (.nobodyThere, { $0.flags = 0b100 }),
            (.malformed, { $0.flags |= 1 << 4 }),
            (.malformed, { $0.trailing = [0] }),
            // Extensions that are cut, deeper than any, or longer than all there is.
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
        for (refusal, spoil) in wrongs {
            var bad = good
            spoil(&bad)
            #expect(throws: refusal) { try add(bad) }
            #expect(throws: refusal) {
                try passkeys.proved(
                    try bad.answer(to: wishToProve(by: [known])),
                    by: alice,
                    at: site,
                    known: [known],
                    now: now
                )
            }
        }
        // What browsers add now and then, and passkeys unasked.
        var other = good
        other.more = #","crossOrigin":false,"other_keys_can_be_added_here":"do not compare""#
        other.flags = 0b1001_1001
        other.trailing = [0xA1, 0x61, 0x61, 0x81, 0x01]
        _ = try add(other)
        _ = try passkeys.proved(
            try other.answer(to: wishToProve(by: [known])),
            by: alice,
            at: site,
            known: [known],
            now: now
        )
    }

    @Test("A question holds for five minutes, for one person in one browser, and for one purpose")
    func questions() throws {
        var passkey = try SoftPasskey()
        let known = try add(passkey)
        let made = passkey.made(for: wishToAdd())
        let answer = try passkey.answer(to: wishToProve(by: [known]))
        func count(_ holder: PasskeyHolder, at time: WallTime, by all: Passkeys = passkeys) throws {
            _ = try all.added(made, by: holder, at: site, now: time)
            _ = try all.proved(answer, by: holder, at: site, known: [known], now: time)
        }
        func refuse(_ holder: PasskeyHolder, at time: WallTime, by all: Passkeys = passkeys) {
            #expect(throws: PasskeyRefusal.stale) {
                try all.added(made, by: holder, at: site, now: time)
            }
            #expect(throws: PasskeyRefusal.stale) {
                try all.proved(answer, by: holder, at: site, known: [known], now: time)
            }
        }
        try count(alice, at: now.adding(milliseconds: 300_000))
        refuse(alice, at: now.adding(milliseconds: 300_001))
        refuse(PasskeyHolder("@mallory:t", generation: 5, in: browser), at: now)
        refuse(PasskeyHolder("@alice:t", generation: 6, in: browser), at: now)
        refuse(PasskeyHolder("@alice:t", generation: 5, in: .zero), at: now)
        refuse(alice, at: now, by: Passkeys(key: SecretKey([UInt8](repeating: 8, count: 32))))

        // One that was put to make a passkey, answered to prove one; and the other way round.
        let swapped = try passkey.answer(to: wishToAdd())
        #expect(throws: PasskeyRefusal.stale) {
            try passkeys.proved(swapped, by: alice, at: site, known: [known], now: now)
        }
        #expect(throws: PasskeyRefusal.stale) {
            try passkeys.added(
                passkey.made(for: wishToProve(by: [])),
                by: alice,
                at: site,
                now: now
            )
        }
        // What nobody asked.
        let made2 = passkey.made(for: ["challenge": "AAAA"])
        #expect(throws: PasskeyRefusal.stale) {
            try passkeys.added(made2, by: alice, at: site, now: now)
        }
    }

    @Test("One question has one name, whichever passkey answers it: it is answered once")
    func names() throws {
        var (one, other) = (try SoftPasskey(1), try SoftPasskey(2))
        let known = [try add(one), try add(other)]
        let wish = wishToProve(by: known)
        func prove(_ answer: String) throws -> [UInt8] {
            try passkeys.proved(answer, by: alice, at: site, known: known, now: now).question
        }
        let name = try prove(try one.answer(to: wish))
        #expect(try prove(try other.answer(to: wish)) == name)
        let next = passkeys.wishToProve(for: alice, at: site, by: known, now: now, nonce: nonce(9))
        #expect(try prove(try other.answer(to: next)) != name)
    }

    @Test("A passkey that counts goes forward, and one that does not stays at 0")
    func counts() throws {
        var passkey = try SoftPasskey()
        let made = try add(passkey)
        let wish = wishToProve(by: [made])
        func prove(_ answer: String, after count: UInt32) throws -> UInt32 {
            let known = Passkeys.Known(id: made.id, publicKey: made.publicKey, signCount: count)
            return try passkeys.proved(answer, by: alice, at: site, known: [known], now: now)
                .signCount
        }
        passkey.signCount = 6
        let seventh = try passkey.answer(to: wish)
        #expect(try prove(seventh, after: 0) == 7)
        #expect(try prove(seventh, after: 6) == 7)
        for count: UInt32 in [7, 8] {
            #expect(throws: PasskeyRefusal.copied) { try prove(seventh, after: count) }
        }
        passkey.signCount = nil
        let uncounted = try passkey.answer(to: wish)
        #expect(try prove(uncounted, after: 0) == 0)
        #expect(throws: PasskeyRefusal.copied) { try prove(uncounted, after: 1) }
    }

    @Test("Somebody else's passkey opens nothing, also under the name of one that would")
    func foreign() throws {
        var (mine, foreign) = (try SoftPasskey(1), try SoftPasskey(2))
        let known = try add(mine)
        let wish = wishToProve(by: [known])
        func prove(_ answer: String) throws {
            _ = try passkeys.proved(answer, by: alice, at: site, known: [known], now: now)
        }
        try prove(try mine.answer(to: wish))
        #expect(throws: PasskeyRefusal.unknownPasskey) { try prove(try foreign.answer(to: wish)) }
        foreign.id = mine.id
        #expect(throws: PasskeyRefusal.wrongSignature) { try prove(try foreign.answer(to: wish)) }
    }

    @Test("Cut short anywhere, an answer is refused, and so is one with more in it")
    func cut() throws {
        var passkey = try SoftPasskey()
        let known = try add(passkey)
        let made = passkey.made(for: wishToAdd())
        let answer = try passkey.answer(to: wishToProve(by: [known]))
        func refuse(_ text: String) {
            #expect(throws: PasskeyRefusal.self) {
                try passkeys.added(text, by: alice, at: site, now: now)
            }
            #expect(throws: PasskeyRefusal.self) {
                try passkeys.proved(text, by: alice, at: site, known: [known], now: now)
            }
        }
        for text in [made, answer] {
            // The last letter has bits that say nothing, so cut whole bytes.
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

    @Test("Only keys of the kinds that were asked for are taken, and only such that are keys")
    func keys() throws {
        func key(_ spoil: (inout [UInt8]) -> Void) throws -> [UInt8] {
            // P-256 at its base point, which is nobody's key: 1 is no secret.
            let x = try #require(
                hexadecimalBytes("6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296")
            )
            let y = try #require(
                hexadecimalBytes("4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5")
            )
            var bytes: [UInt8] =
                [0xA5, 0x01, 0x02, 0x03, 0x26, 0x20, 0x01, 0x21, 0x58, 0x20] + x
                + [0x22, 0x58, 0x20] + y
            spoil(&bytes)
            return bytes
        }
        func add(_ key: [UInt8]) throws {
            var passkey = try SoftPasskey()
            passkey.publicKey = key
            _ = try self.add(passkey)
        }
        try add(try key { _ in })
        let wrongs: [(PasskeyRefusal, (inout [UInt8]) -> Void)] = [
            // ES384, a key of another type, on another curve.
            (.unknownKey, { $0.replaceSubrange(4...4, with: [0x38, 0x22]) }),
            (.unknownKey, { $0[2] = 0x01 }),
            (.unknownKey, { $0[6] = 0x02 }),
            // Not on the curve.
            (.unknownKey, { $0[$0.count - 1] ^= 1 }),
            // A coordinate under another name, and one that comes twice.
            (.unknownKey, { $0[42] = 0x23 }),
            (.malformed, { $0[42] = 0x21 }),
            // No map; one without an end; one that counts more than it has.
            (.malformed, { $0 = [0x01] }),
            (.malformed, { $0[0] = 0xBF }),
            (.malformed, { $0[0] = 0xA6 }),
            (.malformed, { $0 = [] }),
        ]
        for (refusal, spoil) in wrongs {
            #expect(throws: refusal) { try add(try key(spoil)) }
        }
        for count in [0, 1_024] {
            var passkey = try SoftPasskey()
            passkey.id = [UInt8](repeating: 1, count: count)
            #expect(throws: PasskeyRefusal.malformed) { try self.add(passkey) }
        }
    }

    // MARK: Where there are any

    @Test(
        "Browsers have passkeys at a name with TLS, and at localhost",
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
        let site = try #require(PasskeySite(base: base))
        #expect(site.origin == origin && site.host == host)
    }

    @Test(
        "And nowhere else",
        arguments: [
            "http://chat.example.org", "https://192.0.2.7", "https://[2001:db8::1]",
            "http://127.0.0.1:8008", "http://[::1]:8008", "https://bücher.example",
            "https://chat.example.org:x", "https://me@chat.example.org", "https://",
            "http://localhost.example.org", "chat.example.org", "",
        ]
    )
    func nowhere(base: String) { #expect(PasskeySite(base: base) == nil) }
}
