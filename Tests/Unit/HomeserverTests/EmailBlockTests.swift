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
        leader.featureLevel = .integrations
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

    @Test("A repetition or a removal keeps the block, and a different address ends it")
    mutating func administrator() throws {
        try recover()
        for text in ["A@t", "", "a@t", "b@t"] {
            try set(text)
            #expect(try row.isBlocked == (text != "b@t"))
        }
    }

    @Test("A confirmation ends the block and leaves the address managed")
    mutating func confirmation() throws {
        let ciphertext = try row.ciphertext
        try recover()
        try set("a@t", byUser: true)
        #expect(try row == EmailRow(ciphertext, setAt: row.setAt))
    }

    @Test("An address that an intruder has replaced returns blocked")
    mutating func replacedByIntruder() throws {
        try set("intruder@t", byUser: true)
        try recover()
        #expect(try row.ciphertext.isEmpty)
        try set("a@t")
        #expect(try row.isBlocked)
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
