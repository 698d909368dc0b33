/// Accessors for the fields of a request body.
///
/// A `null` field counts as absent, because clients send both forms. A wrong type throws
/// `M_BAD_JSON`, and a missing required field throws `M_MISSING_PARAM`.
extension JSONView {
    package func field(_ name: StaticString) -> JSONView? {
        self[name].flatMap { $0.isNull ? nil : $0 }
    }

    package func text(_ name: StaticString) throws(MatrixError) -> String? {
        guard let field = field(name) else { return nil }
        guard let text = field.string else { throw .badJSON("\(name) must be a string") }
        return text
    }

    package func requiredText(_ name: StaticString) throws(MatrixError) -> String {
        guard let text = try text(name) else { throw .missingParam("\(name)") }
        return text
    }

    package func flag(_ name: StaticString) throws(MatrixError) -> Bool? {
        guard let field = field(name) else { return nil }
        guard let flag = field.bool else { throw .badJSON("\(name) must be true or false") }
        return flag
    }

    package func integer(_ name: StaticString) throws(MatrixError) -> Int64? {
        guard let field = field(name) else { return nil }
        guard let number = field.integer else { throw .badJSON("\(name) must be an integer") }
        return number
    }

    package func object(_ name: StaticString) throws(MatrixError) -> JSONView? {
        guard let field = field(name) else { return nil }
        guard field.isObject else { throw .badJSON("\(name) must be an object") }
        return field
    }

    package func requiredObject(_ name: StaticString) throws(MatrixError) -> JSONView {
        guard let object = try object(name) else { throw .missingParam("\(name)") }
        return object
    }

    package func list(_ name: StaticString) throws(MatrixError) -> [JSONView]? {
        guard let field = field(name) else { return nil }
        guard field.isArray else { throw .badJSON("\(name) must be an array") }
        return Array(field.elements)
    }

    package func texts(_ name: StaticString) throws(MatrixError) -> [String]? {
        guard let list = try list(name) else { return nil }
        var texts: [String] = []
        for element in list {
            guard let text = element.string else {
                throw .badJSON("\(name) must contain only strings")
            }
            texts.append(text)
        }
        return texts
    }

    /// Returns this object as canonical event content.
    ///
    /// - Parameter isStrict: Whether the room version enforces canonical JSON.
    package func canonicalContent(strict isStrict: Bool = true) throws(MatrixError) -> [UInt8] {
        guard isObject else { throw .badJSON("The event content must be a JSON object") }
        do throws(JSONError) {
            return try canonical(strict: isStrict)
        } catch {
            throw MatrixError(error)
        }
    }
}

extension MatrixError {
    /// Throws an error with `code` if `text` is longer than `identifierBytesMax`.
    ///
    /// - Parameter name: The subject of the error message, such as "A device ID".
    package static func checkKey(
        _ text: String,
        _ name: @autoclosure () -> String,
        code: MatrixErrorCode = .tooLarge
    ) throws(MatrixError) {
        guard text.utf8.count <= identifierBytesMax else {
            throw MatrixError(code, "\(name()) must not be longer than \(identifierBytesMax) bytes")
        }
    }
}

extension MatrixIdentifier {
    /// Parses an identifier that a client supplied.
    ///
    /// - Parameter field: The request field that contains `text`, for the error message.
    /// - Throws: `M_INVALID_PARAM` if `text` violates the grammar or is longer than 255 bytes.
    package static func parse(_ text: String, in field: String) throws(MatrixError) -> Self {
        guard let identifier = Self(text) else {
            throw .invalidParam("\(field) contains an identifier that is malformed or too long")
        }
        return identifier
    }
}
