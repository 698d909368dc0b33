package import MatrixModel

/// The JSON body of a successful response from an endpoint.
package struct Reply: Sendable {
    package let body: [UInt8]
    package var status = 200

    package init(_ body: [UInt8]) { self.body = body }

    /// `{}`
    package static let empty = Reply(Array("{}".utf8))

    package init(_ write: (inout JSONWriter) -> Void) {
        var writer = JSONWriter()
        writer.object(write)
        body = writer.finish()
    }

    package init(_ value: JSONValue) { body = value.serialized() }
}
