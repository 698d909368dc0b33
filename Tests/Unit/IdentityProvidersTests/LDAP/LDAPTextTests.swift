import IdentityProviders
import Testing

/// Tests the escaping of LDAP filters and the formatting of directory identifiers.
@Suite("LDAP filters and identifiers")
struct LDAPTextTests {
    @Test(
        "User input is escaped in an LDAP filter",
        arguments: [
            ("ada", "(uid=ada)"), ("a.b-c_d@e.f", "(uid=a.b-c_d@e.f)"),
            ("*", #"(uid=\2a)"#), ("*)(uid=*", #"(uid=\2a\29\28uid\3d\2a)"#),
            ("a)(|(uid=b", #"(uid=a\29\28\7c\28uid\3db)"#), (#"\2a"#, #"(uid=\5c2a)"#),
            ("\0", #"(uid=\00)"#), (" a ", #"(uid=\20a\20)"#), ("ä", #"(uid=\c3\a4)"#),
        ]
    )
    func escaping(name: String, filter: String) {
        #expect(LDAPFilter.equals("uid", name.utf8) == filter)
    }

    /// The GUID from the `Get-ADUser` example, in the byte order that Active Directory sends.
    private let guid: [UInt8] = [
        0x78, 0x56, 0x34, 0x12, 0xBC, 0x9A, 0xF0, 0xDE, 0x01, 0x02, 0x03, 0x04, 0x05, 0x06, 0x07,
        0x08,
    ]

    @Test("A binary Active Directory GUID is formatted as Windows formats it")
    func guids() {
        let text = "12345678-9abc-def0-0102-030405060708"
        #expect(LDAPIdentifier.text(of: guid, in: "objectGUID") == text)
        #expect(LDAPIdentifier.value(of: text, in: "ObjectGuid") == guid)
        #expect(LDAPIdentifier.text(of: Array(guid.dropLast()), in: "objectGUID") == nil)
        for wrong in ["", "1234", text + "0", text.replacing("9abc", with: "9abg")] {
            #expect(LDAPIdentifier.value(of: wrong, in: "objectGUID") == nil, "\(wrong)")
        }
    }

    @Test("An entryUUID is used as text without conversion")
    func identifiers() {
        let text = "5973b1ee-93c8-1041-8bd8-e9e8a7ee8a4c"
        #expect(LDAPIdentifier.text(of: Array(text.utf8), in: "entryUUID") == text)
        #expect(LDAPIdentifier.value(of: text, in: "entryUUID") == Array(text.utf8))
        #expect(LDAPIdentifier.text(of: [0xFF], in: "entryUUID") == nil)
    }
}
