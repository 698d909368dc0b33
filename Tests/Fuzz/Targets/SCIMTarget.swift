import IdentityProviders
import MatrixModel

/// Checks the parsers of SCIM filters, paths and PATCH requests.
enum SCIMTarget {
    private static let user: JSONValue = [
        "externalId": "1", "userName": "anna", "name": ["givenName": "Anna"], "active": true,
        "emails": [["value": "a@t", "type": "work", "primary": true]],
    ]

    static func check(_ input: [UInt8]) throws {
        let text = String(decoding: input, as: UTF8.self)
        if let filter = try? SCIMFilter(text, for: .user) {
            if let negation = try? SCIMFilter("not (\(text))", for: .user) {
                try require(
                    negation.matches(user) != filter.matches(user),
                    "A negation inverts the result"
                )
            }
            if filter.matches(user), let keys = filter.keys(among: ["externalId"]) {
                try require(keys.contains { $0.value == "1" }, "The index finds every match")
            }
        }
        let asPath: JSONValue = [
            "Operations": [["op": "add", "path": .string(text), "value": "x"]]
        ]
        let body = (try? JSONValue(parsing: input, limits: JSONLimits())) ?? asPath
        _ = try? SCIMPatch(body, for: .group).apply(to: ["displayName": "sales"])
        guard let patched = try? SCIMPatch(body, for: .user).apply(to: user) else { return }
        let replaced = try SCIMPatch(replacingWith: patched, for: .user).apply(to: [:])
        try requireEqual(replaced, patched, "PUT accepts the result of a PATCH unchanged")
    }
}
