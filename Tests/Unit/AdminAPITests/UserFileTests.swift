import Platform
import MatrixModel
import Primitives
import Accounts
import AdminAPI
import AdminProtocol
import Homeserver
import Testing

@Suite("CSV files of users")
struct UserFileTests {
    @Test("Every encoding that Excel writes gives the same text")
    func encodings() {
        let files: [[UInt8]] = [
            [0xC5, 0xA0, 0xC3, 0xA9], [0x8A, 0xE9], [0xFF, 0xFE, 0x60, 1, 0xE9, 0],
            [0xFE, 0xFF, 1, 0x60, 0, 0xE9],
        ]
        for bytes in files { #expect(String(guessingEncodingOf: bytes) == "Šé") }
        #expect(String(guessingEncodingOf: [0x80, 0x9F]) == "€Ÿ")
    }

    @Test(
        "Separators, quotes and line ends do not change the rows",
        arguments: [
            "username,display_name,groups\na, \"B, \"\"C\"\"\" ,x; y",
            "\u{FEFF}Username;Display name;Groups;;\r\na;B, \"C\";\"x;y\";;\r\n;;;;\r\n",
            "sep=:\rgroups:username:display_name\rx|y:a:B, \"C\"\r",
            "username\tdisplay_name\tgroups\n\na\u{A0}\tB, \"C\"\tx;y;\n",
        ]
    )
    func dialects(text: String) throws {
        let file = try UserFile(text, provider: nil)
        try file.checkValid()
        #expect(file.rows.map(\.details) == [AccountDetails(name: "a", displayName: "B, \"C\"")])
        #expect(file.rows.first?.groups == ["x", "y"])
    }

    @Test("A malformed row keeps its line number and does not hide the next row")
    func lines() {
        let records = CSVReader.records(in: "sep=,\r\n\"a\r\nb\"\n\"c\"d\n\ne\n\"f", limit: 9)
        #expect(records.map(\.line) == [2, 4, 6, 7])
        #expect(records.map(\.fields) == [["a\nb"], nil, ["e"], nil])
    }

    @Test(
        "A file with a wrong header or a wrong row is rejected",
        arguments: [
            "", "email", "username,password", "username,username", "username,groups\na",
            "username\na,b", "username,email\n,a@t", "username,sso_id\na,1",
        ]
    )
    func invalid(text: String) {
        #expect(throws: AdminFailure.self) { try UserFile(text, provider: nil).checkValid() }
    }

    @Test("Long values and their padding are read in linear time", .timeLimit(.minutes(1)))
    func longValues() throws {
        let name = String(repeating: "a", count: 300_000)
        let text = "username\n" + name + String(repeating: " ", count: 300_000)
        #expect(try UserFile(text, provider: nil).rows.first?.details.name.utf8.count == 300_000)
    }

    @Test("An email address has one spelling")
    func addresses() {
        #expect(EmailAddress("O'Neil+x@Example.org")?.raw == "o'neil+x@example.org")
        for text in ["a", "a@", "@t", "a@b@t", "a b@t", "\u{212A}@t", "a@t\n", "<a@t>"] {
            #expect(EmailAddress(text) == nil)
        }
    }

    @Test("An invitation stores every role", arguments: Role.allCases)
    func invitedRoles(role: Role) throws {
        let row = InvitationRow(serial: 5, role: role, creator: nil, expiresAt: .zero)
        var writer = ByteWriter(reserving: 8)
        row.encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        #expect(try InvitationRow(from: &reader).role == role)
    }
}
