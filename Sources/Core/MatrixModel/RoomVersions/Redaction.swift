/// The part of an event type's content that redaction preserves.
package enum KeptContent: Sendable {
    case everything
    /// The preserved members, sorted by key so that the output is canonical.
    case members([KeptMember])

    static func keys(_ names: StaticString...) -> KeptContent {
        .members(names.map { KeptMember($0) })
    }
}

/// A content member that redaction preserves.
package struct KeptMember: Sendable {
    let key: StaticString
    /// The nested keys to preserve. If this is set, a value that is not an object is removed.
    let within: [StaticString]?

    init(_ key: StaticString, within: [StaticString]? = nil) {
        self.key = key
        self.within = within
    }
}

extension RoomVersion {
    /// Whether redaction preserves the whole content of a create event, including the room type.
    package var redactionSparesCreate: Bool {
        if case .everything = keptContent["m.room.create"] { true } else { false }
    }

    /// Returns the redacted form of an event's content as canonical JSON.
    ///
    /// - Parameter content: A JSON object. Parts that are already canonical are copied.
    package func redactedContent(type: String, content: [UInt8]) throws(JSONError) -> [UInt8] {
        switch keptContent[type] {
        case nil: return [UInt8(ascii: "{"), UInt8(ascii: "}")]
        case .everything:
            let document = try JSONDocument(parsing: content)
            guard document.root.isObject else { throw .notAnObject }
            return try document.root.canonical(strict: enforcesCanonicalJSON)
        case .members(let members):
            let document = try JSONDocument(parsing: content)
            return try keep(members, of: document.root)
        }
    }

    private func keep(_ members: [KeptMember], of root: JSONView) throws(JSONError) -> [UInt8] {
        guard root.isObject else { throw .notAnObject }
        var output: [UInt8] = [UInt8(ascii: "{")]
        for member in members {
            guard let value = root[member.key] else { continue }
            if member.within != nil, !value.isObject { continue }
            if output.count > 1 { output.append(UInt8(ascii: ",")) }
            output.append(UInt8(ascii: "\""))
            output.append(ascii: member.key)
            output.append(ascii: "\":")
            if let within = member.within {
                output += try keep(within.map { KeptMember($0) }, of: value)
            } else {
                try value.appendCanonical(to: &output, strict: enforcesCanonicalJSON)
            }
        }
        output.append(UInt8(ascii: "}"))
        return output
    }
}
