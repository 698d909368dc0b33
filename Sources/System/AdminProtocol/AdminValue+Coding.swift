/// Converts between `AdminValue` and the `Codable` structs of admin commands.
extension AdminValue: Codable {
    /// Encodes a flat struct as an object with snake-case names, in declaration order.
    ///
    /// A field can be a `String`, `Int64`, `Bool`, `[String]` or `AdminValue`. Nil is omitted.
    package init(encoding value: some Encodable) {
        let encoder = ObjectEncoder()
        do { try value.encode(to: encoder) } catch { preconditionFailure("\(error)") }
        self = encoder.value
    }

    /// Decodes a flat struct, and ignores unknown fields.
    ///
    /// A null field counts as absent. An absent `Bool` is false and an absent list is empty. A
    /// required `String` must not be empty.
    ///
    /// - Throws: `E-ADMIN-ARGUMENT` if a required field is missing or a field has the wrong type.
    package func decode<Value: Decodable>(
        _ type: Value.Type = Value.self
    ) throws(AdminFailure) -> Value {
        do { return try Value(from: ObjectDecoder(value: self)) } catch {
            throw error as? AdminFailure ?? .badArgument("\(error)")
        }
    }

    package init(from decoder: any Decoder) throws {
        self = try (decoder as? ObjectDecoder)?.value ?? AdminValue(parsing: String(from: decoder))
    }

    /// Any other encoder, such as that of the test library, receives the JSON text as a string.
    package func encode(to encoder: any Encoder) throws {
        guard let object = encoder as? ObjectEncoder else { return try json().encode(to: encoder) }
        object.value = self
    }
}

private func unsupported<Value>() -> Value {
    preconditionFailure("AdminValue encodes and decodes only flat structs")
}

extension CodingKey {
    /// The key in snake case, such as `room_id` for `roomID`.
    fileprivate var wireName: String {
        zip(stringValue, " " + stringValue)
            .map { ($0.isUppercase && $1.isLowercase ? "_" : "") + $0.lowercased() }.joined()
    }
}

private final class ObjectEncoder: Encoder {
    var value = AdminValue.object([])
    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]

    func container<Key>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        KeyedEncodingContainer(Fields(encoder: self))
    }
    func unkeyedContainer() -> any UnkeyedEncodingContainer { unsupported() }
    func singleValueContainer() -> any SingleValueEncodingContainer { unsupported() }

    private struct Fields<Key: CodingKey>: KeyedEncodingContainerProtocol {
        let encoder: ObjectEncoder
        let codingPath: [any CodingKey] = []

        func encode<Field: Encodable>(_ field: Field, forKey key: Key) {
            let value: AdminValue =
                switch field {
                case let value as AdminValue: value
                case let text as String: .string(text)
                case let number as Int64: .integer(number)
                case let flag as Bool: .bool(flag)
                case let list as [String]: .array(list.map(AdminValue.string))
                default: unsupported()
                }
            encoder.value = .object((encoder.value.object ?? []) + [.init(key.wireName, value)])
        }

        func encodeNil(forKey key: Key) { encode(AdminValue.null, forKey: key) }
        func nestedContainer<Inner>(
            keyedBy: Inner.Type,
            forKey: Key
        ) -> KeyedEncodingContainer<Inner> { unsupported() }
        func nestedUnkeyedContainer(forKey: Key) -> any UnkeyedEncodingContainer { unsupported() }
        func superEncoder() -> any Encoder { unsupported() }
        func superEncoder(forKey: Key) -> any Encoder { unsupported() }
    }
}

private struct ObjectDecoder: Decoder {
    let value: AdminValue
    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]

    func container<Key>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Fields(object: value))
    }
    func unkeyedContainer() -> any UnkeyedDecodingContainer { unsupported() }
    func singleValueContainer() -> any SingleValueDecodingContainer { unsupported() }

    private struct Fields<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let object: AdminValue
        let codingPath: [any CodingKey] = []
        var allKeys: [Key] { unsupported() }

        func contains(_ key: Key) -> Bool { object[key.wireName] != nil }
        func decodeNil(forKey key: Key) -> Bool { object[key.wireName] ?? .null == .null }

        /// Unlike a required string, an optional string can be empty.
        func decodeIfPresent(_ type: String.Type, forKey key: Key) throws -> String? {
            if decodeNil(forKey: key) { return nil }
            return try object[key.wireName]?.string ?? decode(type, forKey: key)
        }

        func decode<Field: Decodable>(_ type: Field.Type, forKey key: Key) throws -> Field {
            let (name, value) = (key.wireName, object[key.wireName] ?? .null)
            let field: Any
            switch value {
            case .null where type == Bool.self: field = false
            case .null where type == [String].self: field = [String]()
            case .null: throw AdminFailure.missingArgument(name)
            case _ where type == AdminValue.self: field = value
            case .string("") where type == String.self: throw AdminFailure.missingArgument(name)
            case .string(let text): field = text
            case .integer(let number): field = number
            case .bool(let flag): field = flag
            case .array(let items) where items.allSatisfy({ $0.string != nil }):
                field = items.compactMap(\.string)
            default: field = value
            }
            guard let field = field as? Field else {
                throw AdminFailure.badArgument("The argument `\(name)` has the wrong type.")
            }
            return field
        }

        func nestedContainer<Inner>(
            keyedBy: Inner.Type,
            forKey: Key
        ) -> KeyedDecodingContainer<Inner> { unsupported() }
        func nestedUnkeyedContainer(forKey: Key) -> any UnkeyedDecodingContainer { unsupported() }
        func superDecoder() -> any Decoder { unsupported() }
        func superDecoder(forKey: Key) -> any Decoder { unsupported() }
    }
}
