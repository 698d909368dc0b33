import AdminProtocol
import MatrixModel
import Primitives

/// Checks the JSON parser, the canonical encoder and the parser of the admin protocol.
enum JSONTarget {
    static func check(_ input: [UInt8]) throws {
        let admin = try? JSONValue(adminText: input)
        if let admin {
            let reparsed = try JSONValue(adminText: admin.json())
            try requireEqual(reparsed, admin, "An admin value survives a round trip")
        }

        guard let document = try? JSONDocument(parsing: input, limits: JSONLimits()) else {
            return try require(admin == nil, "Invalid JSON is not an admin value")
        }
        try checkEncoders(document.root)
        try require(
            admin.map { isEqual($0, document.root) } == true,
            "The admin value equals the document"
        )
    }

    private static func checkEncoders(_ root: JSONView) throws {
        let lenient = try root.canonical(strict: false)
        try requireEqual(
            try JSONDocument(parsing: lenient).root.canonical(strict: false),
            lenient,
            "Canonical encoding is idempotent"
        )

        let value = JSONValue(root)
        let serialized = value.serialized()
        try requireEqual(
            try JSONValue(parsing: serialized).serialized(),
            serialized,
            "A value survives a round trip"
        )

        guard let strict = try? root.canonical() else { return }
        try requireEqual(strict, lenient, "Strict and lenient encoding agree")
        // The canonical encoder copies the input where it can. `serialized` encodes every value.
        try requireEqual(strict, sortingKeys(value).serialized(), "Both encoders agree")
    }

    private static func sortingKeys(_ value: JSONValue) -> JSONValue {
        switch value {
        case .array(let elements): .array(elements.map(sortingKeys))
        case .object(let members):
            .object(
                members.map { JSONValue.Member($0.key, sortingKeys($0.value)) }
                    .sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
            )
        default: value
        }
    }

    private static func isEqual(_ admin: JSONValue, _ view: JSONView) -> Bool {
        switch admin {
        case .null: view.isNull
        case .bool(let value): view.bool == value
        case .integer(let value): view.double == Double(value)
        case .double(let value): view.double == value
        case .string(let value): view.string?.sameBytes(as: value) == true
        case .array(let elements):
            view.isArray && elements.elementsEqual(view.elements, by: isEqual)
        case .object(let members):
            view.isObject
                && members.elementsEqual(view.members) {
                    $0.key.sameBytes(as: $1.key) && isEqual($0.value, $1.value)
                }
        }
    }
}
