import Credentials
import Encryption
import GatewayTestSupport
import Testing

/// Tests of the common password list and of the password hasher and its queue.
@Suite("Passwords")
struct PasswordTests {
    @Test(
        "Common passwords are recognised regardless of case",
        arguments: [
            ("password", true), ("Password1", true), ("12345678", true), ("iloveyou", true),
            ("BASEBALL", true), ("", false), ("secret-alice", false), ("long-enough", false),
            ("correct horse battery", false),
        ]
    )
    func common(password: String, isCommon: Bool) {
        #expect(CommonPasswords.contains(password) == isCommon)
        #expect(CommonPasswords.count == 10_000)
    }

    @Test("A password matches only its own hash, and a stopped hasher reports overload")
    func passwords() async throws {
        let hasher = PasswordHasher(
            threads: 1,
            waitingMax: 1,
            cost: PasswordCost(passes: 1, memoryKiB: 64, lanes: 1),
            pepper: SecretKey([UInt8](repeating: 3, count: 32)),
            keyGeneration: { 4 },
            random: { randomBytes($0) }
        )
        let stored = try await hasher.hash("correct horse", from: "a")
        #expect(PasswordHasher.keyGeneration(of: stored) == 4)
        #expect(
            try await hasher.check("correct horse", against: stored, from: "a")
                == .correct(isStale: false)
        )
        #expect(try await hasher.check("wrong horse", against: stored, from: "a") == .incorrect)
        #expect(try await hasher.check("correct horse", against: nil, from: "a") == .incorrect)
        #expect(try await hasher.check("correct horse", against: "$test$", from: "a") == .incorrect)
        hasher.stop()
        await #expect(throws: PasswordHasher.Overloaded.self) {
            _ = try await hasher.hash("too late", from: "a")
        }
    }

    @Test(
        "One network may fill a quarter of the hashing queue, and all networks together may fill all of it"
    )
    func shares() {
        var room = AdmissionLimiter(capacity: 8)
        func enter(_ sites: [String]) -> [Bool] { sites.map { room.enter($0) } }
        #expect(enter(["a", "a", "a"]) == [true, true, false])
        #expect(
            enter(["b", "b", "c", "c", "d", "d", "e"]) == [
                true, true, true, true, true, true, false,
            ]
        )
        room.leave("a")
        #expect(enter(["e", "f"]) == [true, false])
        room.leave("b")
        room.close()
        #expect(enter(["b"]) == [false])
    }

    @Test(
        "Hashing leaves one processor free if the machine has at least two",
        arguments: [(2, 1, 1), (2, 2, 1), (2, 4, 2), (8, 4, 3), (1, 64, 1)]
    )
    func processors(wanted: Int, processors: Int, threads: Int) {
        #expect(PasswordHasher.threads(wanted: wanted, processors: processors) == threads)
    }
}
