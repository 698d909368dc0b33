import MatrixModel

/// A syntax error in a JSON message of the admin protocol.
package struct AdminParseError: Error, Sendable, Equatable, CustomStringConvertible {
    package let description: String
}

extension AdminValue {
    /// Parses strict JSON that is nested at most 64 levels deep. The caller limits the size.
    ///
    /// - Parameter isReply: Whether a node wrote the text. A reply can quote stored text and the
    ///   field names of audit entries, so it may exceed `CombiningMarks.runLimit` and repeat keys.
    package init(parsing text: [UInt8], isReply: Bool = false) throws(AdminParseError) {
        var limits = JSONLimits(bytes: .max, depth: 64, values: text.count)
        limits.limitsCombiningMarks = !isReply
        limits.rejectsDuplicateKeys = !isReply
        do { self.init(try JSONDocument(parsing: text, limits: limits).root) } catch {
            throw AdminParseError(description: error.description)
        }
    }

    package init(parsing text: String) throws(AdminParseError) {
        try self.init(parsing: Array(text.utf8))
    }

    private init(_ view: JSONView) {
        switch view.kind {
        case .null: self = .null
        case .bool: self = .bool(view.bool ?? false)
        case .number:
            // `JSONView.integer` covers only the 53 bits of canonical JSON.
            let integer = Int64(String(decoding: view.rawBytes, as: UTF8.self))
            self = integer.map(AdminValue.integer) ?? .number(view.double ?? 0)
        case .string: self = .string(view.string ?? "")
        case .array: self = .array(view.elements.map { AdminValue($0) })
        case .object: self = .object(view.members.map { Member($0.key, AdminValue($0.value)) })
        }
    }
}
