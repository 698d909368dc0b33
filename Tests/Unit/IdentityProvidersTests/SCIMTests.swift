import IdentityProviders
import MatrixModel
import Testing

@Suite("SCIM filters and patches")
struct SCIMTests {
    private let anna: JSONValue = [
        "externalId": "Ab", "userName": "Anna",
        "name": ["givenName": "Anna", "familyName": "O\"B"], "active": true,
        "emails": [
            ["value": "a@work", "type": "work", "primary": true],
            ["value": "a@home", "type": "home"],
        ],
        "meta": ["created": "2026-01-01T10:00:00Z"],
    ]

    private func patch(
        _ operations: JSONValue...,
        of type: SCIMAttribute = .user
    ) throws -> SCIMPatch {
        try SCIMPatch(["operations": .array(operations)], for: type)
    }

    @Test(
        "A filter follows the precedence, types and case rules of the schema",
        arguments: [
            (#"USERNAME Eq "anna""#, true), (#"externalId eq "ab""#, false),
            (#"urn:ietf:params:scim:schemas:core:2.0:User:name.familyName ew "\"b""#, true),
            ("userName pr or active eq false and displayName pr", true),
            ("(userName pr or active eq false) and displayName pr", false),
            ("not(active ne True) and displayName eq null", true),
            (#"emails co "HOME""#, true), (#"emails[type eq "work"].value eq "a@home""#, false),
            (#"meta.created gt "2026-01-01T10:30:00+01:00""#, true),
            (#"userName ge "anna" and userName le "anna" and userName lt "b""#, true),
        ]
    )
    func filter(text: String, expected: Bool) throws {
        #expect(try SCIMFilter(text, for: .user).matches(anna) == expected)
    }

    @Test("A request, a path and a filter name the region by the URN of the extension")
    func region() throws {
        let urn = SCIMAttribute.userExtension.name
        let created = try SCIMPatch(
            replacingWith: ["userName": "a", urn: ["Region": "eu"]],
            for: .user
        )
        #expect(try created.apply(to: [:])[urn]?["region"]?.string == "eu")
        let changed = try patch(["op": "add", "path": .string(urn + ":region"), "value": "asia"])
        let filter = try SCIMFilter(urn + #":region eq "ASIA""#, for: .user)
        #expect(filter.matches(try changed.apply(to: anna)))
        #expect(!filter.matches(anna))
    }

    @Test(
        "A malformed or oversized filter is rejected",
        arguments: [
            "", "title pr", "userName eq anna", #"userName eq "a"#, "active gt true",
            "(userName pr", "userName pr)", "emails[type pr",
            String(repeating: "not ", count: 32) + "userName pr",
            "userName eq \"a" + String(repeating: "\\u0301", count: 31) + "\"",
        ]
    )
    func invalidFilter(text: String) {
        #expect(throws: MatrixError.self) { try SCIMFilter(text, for: .user) }
    }

    @Test("A filter uses the index only if the index finds every match")
    func keys() throws {
        func keys(_ text: String) throws -> [String]? {
            try SCIMFilter(text, for: .user).keys(among: ["id"])?.map(\.value)
        }
        #expect(try keys(#"active pr and (id eq "a" or id eq "b")"#) == ["a", "b"])
        #expect(try keys(#"active pr or id eq "a""#) == nil)
        #expect(try keys(#"id ne "a""#) == nil)
    }

    @Test("A patch merges complex values and keeps one primary address")
    func merging() throws {
        let result = try patch(
            ["op": "replace", "path": "name", "value": ["GIVENNAME": "Anne"]],
            ["op": "remove", "path": #"emails[type eq "home"]"#],
            ["op": "add", "path": "emails", "value": [["value": "b@t", "primary": "True"]]]
        ).apply(to: anna)
        #expect(result["name"] == ["givenName": "Anne", "familyName": "O\"B"])
        #expect(result["emails"]?.elements?.map { $0["primary"]?.bool } == [false, true])
    }

    @Test("Only a removal without a filter and a value empties a group")
    func members() throws {
        #expect(try patch(["op": "remove", "path": "members"], of: .group).clearsMembers)
        #expect(
            try !patch(["op": "remove", "path": "members", "value": []], of: .group).clearsMembers
        )
        #expect(try !SCIMPatch(replacingWith: ["displayName": "a"], for: .group).clearsMembers)
    }
}
