package import MatrixModel
import Primitives

/// The JSON Schema of a request or response type in the wire form of `JSONValue`.
///
/// The schema is recorded while the type decodes itself from a decoder that returns placeholders.
package struct AdminSchema: Sendable {
    package let value: JSONValue
    /// Whether all fields were recorded. A type that rejects a placeholder hides the fields that
    /// follow it. For example, an enum must be `CaseIterable`.
    package let isComplete: Bool

    /// Records the schema of a type.
    ///
    /// - Parameter isReply: Whether the type is a response. A request may omit its Booleans and its
    ///   lists of strings.
    package init(of type: any Decodable.Type, isReply: Bool) {
        let recording = Recording(isReply: isReply)
        value = recording.describe(type).schema
        isComplete = recording.isComplete
    }
}

/// A type that contains values of one other type, and that can be empty.
private protocol Wrapper {
    static func schema(in recording: Recording) -> JSONValue
    static var empty: Self { get }
}

extension Array: Wrapper where Element: Decodable {
    fileprivate static func schema(in recording: Recording) -> JSONValue {
        ["type": "array", "items": recording.describe(Element.self).schema]
    }
    fileprivate static var empty: Self { [] }
}

extension Dictionary: Wrapper where Value: Decodable {
    fileprivate static func schema(in recording: Recording) -> JSONValue {
        ["type": "object", "additionalProperties": recording.describe(Value.self).schema]
    }
    fileprivate static var empty: Self { [:] }
}

extension Nullable: Wrapper {
    fileprivate static func schema(in recording: Recording) -> JSONValue {
        ["anyOf": [recording.describe(Value.self).schema, ["type": "null"]]]
    }
    fileprivate static var empty: Self { Self(wrappedValue: nil) }
}

private protocol OptionalGroup {}
extension FlattenedIfPresent: OptionalGroup {}

/// The state of the recording of one schema.
private final class Recording {
    let isReply: Bool
    var isComplete = true
    /// The structs that are being described, outermost first.
    private var enclosing: [ObjectIdentifier] = []

    init(isReply: Bool) { self.isReply = isReply }

    /// Returns the schema of a type and a value of that type, if one can be created.
    func describe(_ type: any Decodable.Type) -> (schema: JSONValue, placeholder: Any?) {
        switch type {
        case is String.Type: return (["type": "string"], "")
        case let id as any AdminIdentifier.Type: return (["type": "string"], id.init(trusted: ""))
        case is Int64.Type: return (["type": "integer", "format": "int64"], Int64(0))
        case is Double.Type: return (["type": "number"], Double(0))
        case is Bool.Type: return (["type": "boolean"], false)
        case is JSONValue.Type: return (.object([]), JSONValue.null)
        case let wrapper as any Wrapper.Type: return (wrapper.schema(in: self), wrapper.empty)
        case let choice as any (CaseIterable & RawRepresentable).Type: return Self.cases(of: choice)
        default: break
        }
        // A struct can contain itself only in a list, which needs no placeholder for its elements.
        guard !enclosing.contains(ObjectIdentifier(type)) else { return (["type": "object"], nil) }
        enclosing.append(ObjectIdentifier(type))
        defer { enclosing.removeLast() }
        let recorder = FieldRecorder(self)
        let placeholder = try? type.init(from: recorder)
        if placeholder == nil { isComplete = false }
        if recorder.isOpaque, recorder.properties.isEmpty { return (.object([]), placeholder) }
        let required = recorder.properties.map(\.key).filter { !recorder.optional.contains($0) }
        // The title omits the name of the module.
        let title = String(reflecting: type).split(separator: ".").dropFirst().joined()
        let schema: JSONValue = [
            "title": .string(title), "type": "object", "properties": .object(recorder.properties),
            "required": .array(required.map(JSONValue.string)),
        ]
        return (schema, placeholder)
    }

    private static func cases<Choice: CaseIterable & RawRepresentable>(
        of type: Choice.Type
    ) -> (schema: JSONValue, placeholder: Any?) {
        let names = type.allCases.map { JSONValue.string("\($0.rawValue)") }
        return (["type": "string", "enum": .array(names)], type.allCases.first)
    }
}

/// A decoder that records the fields that one struct requests.
final class FieldRecorder: Decoder {
    private struct Unsupported: Error {}

    private let recording: Recording
    fileprivate var properties: [JSONValue.Member] = []
    fileprivate var optional: Set<String> = []
    /// Whether the type decodes itself from an `JSONValue`, so that its form is unknown.
    var isOpaque = false
    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]

    fileprivate init(_ recording: Recording) { self.recording = recording }

    func container<Key>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Fields(recorder: self))
    }
    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw opaque() }
    func singleValueContainer() throws -> any SingleValueDecodingContainer { throw opaque() }

    private func opaque() -> any Error {
        isOpaque = true
        return Unsupported()
    }

    private func record<Field: Decodable>(_ type: Field.Type, named name: String) throws -> Field {
        if type is any FlattenedField.Type {
            let start = properties.count
            let field = try Field(from: self)
            if type is any OptionalGroup.Type {
                optional.formUnion(properties[start...].map(\.key))
            }
            return field
        }
        let (schema, placeholder) = recording.describe(type)
        if !properties.contains(where: { $0.key == name }) {
            properties.append(JSONValue.Member(name, schema))
        }
        if !recording.isReply, type == Bool.self || type == [String].self { optional.insert(name) }
        guard let placeholder, let field = placeholder as? Field else { throw Unsupported() }
        return field
    }

    private struct Fields<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let recorder: FieldRecorder
        let codingPath: [any CodingKey] = []
        let allKeys: [Key] = []

        /// Only `decodeIfPresent` calls this method, so the field is optional.
        func contains(_ key: Key) -> Bool {
            recorder.optional.insert(key.wireName)
            return true
        }
        func decodeNil(forKey key: Key) -> Bool { false }

        func decode<Field: Decodable>(_ type: Field.Type, forKey key: Key) throws -> Field {
            try recorder.record(type, named: key.wireName)
        }

        func nestedContainer<Inner>(
            keyedBy: Inner.Type,
            forKey: Key
        ) throws -> KeyedDecodingContainer<Inner> { throw recorder.opaque() }
        func nestedUnkeyedContainer(forKey: Key) throws -> any UnkeyedDecodingContainer {
            throw recorder.opaque()
        }
        func superDecoder() throws -> any Decoder { throw recorder.opaque() }
        func superDecoder(forKey: Key) throws -> any Decoder { throw recorder.opaque() }
    }
}
