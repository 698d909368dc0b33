package import MatrixModel
import Primitives

/// Converts between `JSONValue` and the `Codable` structs of admin commands.
extension JSONValue: Codable {
    /// Encodes a struct as an object with snake-case names, in declaration order.
    ///
    /// A field can be a `String`, `Int64`, `Double`, `Bool`, `JSONValue`, `AdminChoice`, array or
    /// struct. Nil is omitted unless the field is `@Nullable`.
    package init(encoding value: some Encodable) {
        switch value {
        case let text as String: self = .string(text)
        case let number as Int64: self = .integer(number)
        case let number as Double: self = .double(number)
        case let flag as Bool: self = .bool(flag)
        case let choice as any AdminChoice: self = .string(choice.wireName)
        case let list as [any Encodable]: self = .array(list.map { JSONValue(encoding: $0) })
        default:
            let encoder = ObjectEncoder()
            do { try value.encode(to: encoder) } catch {
                preconditionFailure("cannot encode an admin value: \(error)")
            }
            self = encoder.value
        }
    }

    /// Decodes a struct, and ignores unknown fields.
    ///
    /// A null field counts as absent. An absent `Bool` is false and an absent `[String]` is empty.
    ///
    /// - Parameter isReply: Whether the value is a response. In a request, a required `String` must
    ///   not be empty.
    /// - Throws: `E-ADMIN-ARGUMENT` if a required field is missing or a field has the wrong type.
    package func decode<Value: Decodable>(
        _ type: Value.Type = Value.self,
        isReply: Bool = false
    ) throws(AdminFailure) -> Value {
        do { return try Value(from: ObjectDecoder(value: self, isReply: isReply)) } catch {
            throw error as? AdminFailure ?? .badArgument("\(error)")
        }
    }

    package init(from decoder: any Decoder) throws {
        if let recorder = decoder as? FieldRecorder {
            recorder.isOpaque = true
            self = .null
            return
        }
        self = try (decoder as? ObjectDecoder)?.value ?? JSONValue(adminText: String(from: decoder))
    }

    /// Any other encoder, such as that of the test library, receives the JSON text as a string.
    package func encode(to encoder: any Encoder) throws {
        guard let object = encoder as? ObjectEncoder else { return try json().encode(to: encoder) }
        object.value = self
    }
}

/// An optional field of a response that is encoded as null, not omitted, when it is nil.
@propertyWrapper
package struct Nullable<Value: Codable & Sendable>: Codable, Sendable {
    package var wrappedValue: Value?
    package init(wrappedValue: Value?) { self.wrappedValue = wrappedValue }

    package init(from decoder: any Decoder) throws {
        wrappedValue = try (decoder as? ObjectDecoder)?.optionalField()
    }

    package func encode(to encoder: any Encoder) throws {
        try (wrappedValue.map { JSONValue(encoding: $0) } ?? .null).encode(to: encoder)
    }
}

/// A struct whose fields are encoded directly in the enclosing object, without a nested object.
@propertyWrapper
package struct Flattened<Value: Codable & Sendable>: Codable, Sendable, FlattenedField {
    package var wrappedValue: Value
    package init(wrappedValue: Value) { self.wrappedValue = wrappedValue }
    package init(from decoder: any Decoder) throws { wrappedValue = try Value(from: decoder) }
    package func encode(to encoder: any Encoder) throws { try wrappedValue.encode(to: encoder) }
}

/// An optional `@Flattened` struct. It is decoded as nil if a required field is missing or invalid.
@propertyWrapper
package struct FlattenedIfPresent<Value: Codable & Sendable>: Codable, Sendable, FlattenedField {
    package var wrappedValue: Value?
    package init(wrappedValue: Value?) { self.wrappedValue = wrappedValue }
    package init(from decoder: any Decoder) { wrappedValue = try? Value(from: decoder) }
    package func encode(to encoder: any Encoder) throws { try wrappedValue?.encode(to: encoder) }
}

protocol FlattenedField {}
/// An enum that is encoded as its raw value. The schema lists the values.
///
/// Decoding rejects an unknown value, so keep every case that the previous release can send.
package protocol AdminChoice: Codable, Sendable, CaseIterable, RawRepresentable<String> {}

extension AdminChoice {
    fileprivate var wireName: String { rawValue }
    fileprivate init?(wireName: String) { self.init(rawValue: wireName) }
}

/// A Matrix identifier in a message. Decoding rejects an invalid identifier.
package protocol AdminIdentifier: MatrixIdentifier, Codable {}
extension UserID: AdminIdentifier {}
extension RoomID: AdminIdentifier {}

extension AdminIdentifier {
    package init(from decoder: any Decoder) throws {
        guard let text = try JSONValue(from: decoder).string, let id = Self(text) else {
            throw AdminFailure.badArgument("A Matrix identifier is invalid.")
        }
        self = id
    }

    package func encode(to encoder: any Encoder) throws {
        try JSONValue.string(raw).encode(to: encoder)
    }
}

private protocol NullableField {}
extension Nullable: NullableField {}

/// An array that can be decoded without static knowledge of its element type.
private protocol ListField {
    init(_ items: [ObjectDecoder]) throws
}

extension Array: ListField where Element: Decodable {
    fileprivate init(_ items: [ObjectDecoder]) throws { self = try items.map { try $0.field() } }
}

private func unsupported<Value>() -> Value {
    preconditionFailure("JSONValue does not encode or decode this type")
}

extension CodingKey {
    /// The key in snake case, such as `room_id` for `roomID`.
    var wireName: String {
        zip(stringValue, " " + stringValue)
            .map { ($0.isUppercase && $1.isLowercase ? "_" : "") + $0.lowercased() }.joined()
    }
}

private final class ObjectEncoder: Encoder {
    var value = JSONValue.object([])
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
            let value = JSONValue(encoding: field)
            let members = field is any FlattenedField ? value.members : [.init(key.wireName, value)]
            encoder.value = .object((encoder.value.members ?? []) + (members ?? []))
        }

        func encodeNil(forKey key: Key) { encode(JSONValue.null, forKey: key) }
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
    let value: JSONValue
    let isReply: Bool
    /// The name of the field that contains `value`, for error messages.
    var name = ""
    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]

    func container<Key>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Fields(parent: self))
    }
    func unkeyedContainer() -> any UnkeyedDecodingContainer { unsupported() }
    func singleValueContainer() -> any SingleValueDecodingContainer { unsupported() }

    func optionalField<Field: Decodable>() throws -> Field? {
        value == .null ? nil : try field() as Field
    }

    func field<Field: Decodable>() throws -> Field {
        let type = Field.self
        if type is any NullableField.Type { return try Field(from: self) }
        let field: Any
        switch value {
        case .null where type == Bool.self: field = false
        case .null where type == [String].self: field = [String]()
        case .null: throw AdminFailure.missingArgument(name)
        case _ where type == JSONValue.self: field = value
        case _ where type is any AdminIdentifier.Type: field = try Field(from: self)
        case .string("") where type == String.self && !isReply:
            throw AdminFailure.missingArgument(name)
        case .string(let text):
            field = (type as? any AdminChoice.Type)?.init(wireName: text) ?? text
        case .integer(let number): field = number
        case .double(let number): field = number
        case .bool(let flag): field = flag
        case .array(let items):
            // An element of a list can be an empty string, even in a request.
            let items = items.map { ObjectDecoder(value: $0, isReply: true, name: name) }
            field = try (type as? any ListField.Type)?.init(items) ?? value
        case .object:
            // A scalar or an array would ask for a container that this decoder does not support.
            let isStruct =
                !(type is any LosslessStringConvertible.Type || type is any AdminChoice.Type
                || type is any ListField.Type)
            field = isStruct ? try Field(from: self) : value
        }
        guard let field = field as? Field else {
            throw AdminFailure.badArgument("The argument `\(name)` has the wrong type.")
        }
        return field
    }

    private struct Fields<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let parent: ObjectDecoder
        var object: JSONValue { parent.value }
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
            if type is any FlattenedField.Type { return try Field(from: parent) }
            let value = object[key.wireName] ?? .null
            return try ObjectDecoder(value: value, isReply: parent.isReply, name: key.wireName)
                .field()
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
