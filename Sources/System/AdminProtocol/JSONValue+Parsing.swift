package import MatrixModel

/// A syntax error in a JSON message of the admin protocol.
package struct AdminParseError: Error, Sendable, Equatable, CustomStringConvertible {
    package let description: String
}

extension JSONValue {
    /// Parses strict JSON that is nested at most 64 levels deep. The caller limits the size.
    ///
    /// - Parameter isReply: Whether a node wrote the text. A reply can quote stored text and the
    ///   field names of audit entries, so it may exceed `CombiningMarks.runLimit` and repeat keys.
    package init(adminText text: [UInt8], isReply: Bool = false) throws(AdminParseError) {
        var limits = JSONLimits(bytes: .max, depth: 64, values: text.count)
        limits.limitsCombiningMarks = !isReply
        limits.rejectsDuplicateKeys = !isReply
        do {
            self.init(wideningIntegers: try JSONDocument(parsing: text, limits: limits).root)
        } catch {
            throw AdminParseError(description: error.description)
        }
    }

    package init(adminText text: String) throws(AdminParseError) {
        try self.init(adminText: Array(text.utf8))
    }

    private init(wideningIntegers view: JSONView) {
        switch view.kind {
        case .number:
            // `JSONView.integer` covers only the 53 bits of canonical JSON.
            let integer = Int64(String(decoding: view.rawBytes, as: UTF8.self))
            self = integer.map(JSONValue.integer) ?? .double(view.double ?? 0)
        case .null, .bool, .string: self.init(view)
        case .array: self = .array(view.elements.map { JSONValue(wideningIntegers: $0) })
        case .object:
            self = .object(
                view.members.map { Member($0.key, JSONValue(wideningIntegers: $0.value)) }
            )
        }
    }
}
