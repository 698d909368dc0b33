import Encryption
import Testing

private let cheap = PasswordCost(passes: 2, memoryKiB: 256, lanes: 1)
private let salt = counting(from: 1, 16)
private let password = Array("correct horse".utf8)

/// Tests of password hashing with Argon2id.
@Suite("Password hashing")
struct PasswordHashTests {
    @Test("Argon2id matches the test vector of the reference implementation")
    func reference() {
        let tag = PasswordHash.rawTag(
            Array("password".utf8),
            salt: Array("somesalt".utf8),
            cost: cheap
        )
        #expect(tag == hex("9dfeb910e80bad0311fee20f9c0e2b12c17987b4cac90c2ef54d5b3021c68bfe"))
    }

    @Test("Verification accepts the correct password and rejects others")
    func verify() throws {
        let text = try #require(PasswordHash.hash(password, salt: salt, cost: cheap))
        #expect(text.hasPrefix("$argon2id$v=19$m=256,t=2,p=1$"))
        #expect(PasswordHash.verify(password, against: text, cost: cheap) == .correct(stale: false))
        #expect(PasswordHash.verify(password, against: text) == .correct(stale: true))
        #expect(
            PasswordHash.verify(Array("correct horsf".utf8), against: text, cost: cheap)
                == .incorrect
        )
        #expect(PasswordHash.verify([], against: text, cost: cheap) == .incorrect)
    }

    @Test("A peppered hash needs its pepper and is stale if a newer pepper exists")
    func pepper() throws {
        let old = Pepper(id: 1, secret: SecretKey(counting(from: 3, 32)))
        let new = Pepper(id: 2, secret: SecretKey(counting(from: 4, 32)))
        let text = try #require(
            PasswordHash.hash(password, salt: salt, cost: cheap, pepper: old)
        )
        func result(_ peppers: [Pepper]) -> PasswordHash.PasswordMatch {
            PasswordHash.verify(password, against: text, cost: cheap, peppers: peppers)
        }
        #expect(result([old]) == .correct(stale: false))
        #expect(result([old, new]) == .correct(stale: true))
        #expect(result([new]) == .unreadable("pepper 1 is not available"))
        let wrong = Pepper(id: 1, secret: new.secret)
        #expect(result([wrong]) == .incorrect)
    }

    @Test(
        "A malformed or unsupported hash is reported as unreadable, regardless of its claimed cost",
        arguments: [
            "", "$", "plain", "$argon2i$v=19$m=256,t=2,p=1$c29tZXNhbHQ$AAAA",
            "$argon2id$v=16$m=256,t=2,p=1$c29tZXNhbHQ$AAAA",
            "$argon2id$v=19$m=256,t=2$c29tZXNhbHQ$AAAA",
            "$argon2id$v=19$m=4294967295,t=2,p=1$c29tZXNhbHRzYWx0$"
                + "nf65EOgLrQMR/uIPnA4rEsF5h7TKyQwu9U1bMCHGi/4",
            "$argon2id$v=19$m=256,m=256,t=2,p=1$c29tZXNhbHQ$AAAA",
            "$argon2id$v=19$m=256,t=2,p=1$c29tZXNhbHQ=$AAAA",
        ]
    )
    func unreadable(text: String) {
        #expect(
            PasswordHash.verify(password, against: text)
                == .unreadable("not an Argon2id hash")
        )
    }
}
