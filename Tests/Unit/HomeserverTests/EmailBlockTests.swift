import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

@Suite("The block of an email address after a recovery")
struct EmailBlockTests {
    private var leader: Leader

    /// Creates an unused account to which an administrator has given an address.
    init() throws {
        leader = try Leader(seed: 1)
        let account = CreateAccount(
            userID: alice,
            passwordHash: "",
            isAdministrator: false,
            device: nil
        )
        _ = try leader.run(.createAccount(account))
        try set("a@t")
    }

    private var row: EmailRow {
        get throws { try #require(try leader.reader[leader.reader.keys.email(alice)]) }
    }

    private mutating func run(_ action: Command.Action) throws {
        let rejection = try leader.run(action).rejection
        #expect(rejection == nil)
    }

    private mutating func set(_ text: String, byUser: Bool = false) throws {
        try run(.setEmail(SetEmail(of: alice, to: EmailAddress(text), isChosenByUser: byUser)))
    }

    private mutating func recover(passwordHash: String = "") throws {
        let command = RevokeCredentials(
            userID: alice,
            passwordHash: passwordHash,
            resetsFactors: true
        )
        try run(.revokeCredentials(command))
    }

    /// Sets each address as an administrator, and returns those that are blocked.
    private mutating func blocked(among addresses: String...) throws -> [String] {
        try addresses.filter {
            try set($0)
            return try row.isBlocked
        }
    }

    @Test("Neither a first password nor the user's own change blocks, but a second password does")
    mutating func firstPassword() throws {
        try recover(passwordHash: "$1$")
        try run(.revokeCredentials(RevokeCredentials(userID: alice, passwordHash: "$2$")))
        #expect(try !row.isBlocked)
        try recover(passwordHash: "$3$")
        #expect(try row.isBlocked)
    }

    @Test("The first password of an account that is in use blocks")
    mutating func accountInUse() throws {
        try run(
            .addDevice(AddDevice(userID: alice, deviceID: "A", tokenMAC: [1], displayName: nil))
        )
        try recover(passwordHash: "$1$")
        #expect(try row.isBlocked)
    }

    @Test("An administrator can set a new address, but cannot end a block")
    mutating func administrator() throws {
        try recover()
        #expect(try blocked(among: "A@t", "", "a@t", "", "b@t", "a@t") == ["A@t", "a@t", "a@t"])
    }

    @Test("The blocks of several recoveries add up, and a confirmation ends only one")
    mutating func severalRecoveries() throws {
        try recover()
        try set("b@t")
        try recover()
        try set("c@t", byUser: true)
        #expect(try blocked(among: "a@t", "b@t", "c@t") == ["a@t", "b@t"])
        try set("b@t", byUser: true)
        #expect(try blocked(among: "a@t", "b@t") == ["a@t"])
    }

    @Test("A deactivation keeps the blocks, and an erasure deletes them")
    mutating func deactivation() throws {
        try recover()
        try run(.deactivateAccount(DeactivateAccount(userID: alice, erase: false)))
        #expect(try row.ciphertext.isEmpty)
        try run(.reactivateAccount(ReactivateAccount(userID: alice)))
        #expect(try blocked(among: "b@t", "a@t") == ["a@t"])
        for erase in [false, true] {
            try run(.deactivateAccount(DeactivateAccount(userID: alice, erase: erase)))
        }
        #expect(try leader.reader[leader.reader.keys.email(alice)] == nil)
    }

    @Test("An overflow before or after a recovery ends no block", arguments: [true, false])
    mutating func overflow(isRecoveredFirst: Bool) throws {
        if isRecoveredFirst { try recover() }
        for number in 0...AddressHistory.countMax { try set("\(number)@t") }
        #expect(try row.isBlocked == isRecoveredFirst)
        if !isRecoveredFirst { try recover() }
        #expect(try blocked(among: "a@t", "new@t") == ["a@t", "new@t"])
        try set("a@t", byUser: true)
        #expect(try blocked(among: "new@t", "a@t") == ["new@t"])
    }

    @Test("A confirmation ends the block and leaves the address managed")
    mutating func confirmation() throws {
        let ciphertext = try row.ciphertext
        try recover()
        try set("a@t", byUser: true)
        let row = try row
        #expect(row.ciphertext == ciphertext && !row.isChosenByUser && !row.isBlocked)
    }

    @Test("An address that an intruder has replaced returns blocked")
    mutating func replacedByIntruder() throws {
        try set("intruder@t", byUser: true)
        try recover()
        #expect(try row.ciphertext.isEmpty)
        #expect(try blocked(among: "b@t", "a@t", "intruder@t") == ["a@t", "intruder@t"])
    }

    @Test("A reverted change keeps a block from before or after it", arguments: [true, false])
    mutating func revert(isRecoveredFirst: Bool) throws {
        if isRecoveredFirst { try recover() }
        var undo = SetEmail(of: alice, to: EmailAddress("a@t"))
        undo.revertsTo = try row
        try set("b@t")
        if !isRecoveredFirst { try recover() }
        var writer = ByteWriter(reserving: 128)
        undo.encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        try run(.setEmail(SetEmail(from: &reader)))
        #expect(try row.isBlocked)
        #expect(try row.ciphertext == undo.revertsTo?.ciphertext)
    }
}
