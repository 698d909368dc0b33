package import MatrixModel

/// Writes optional members of a JSON object.
extension JSONWriter {
    /// Writes the member unless `value` is nil.
    package mutating func optional(_ name: StaticString, _ value: String?) {
        if let value { member(name, value) }
    }
}
