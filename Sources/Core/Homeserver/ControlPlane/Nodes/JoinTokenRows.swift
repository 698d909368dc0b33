package import Primitives
package import Projections

/// A single-use secret that allows one machine to join the cluster. It is stored under the name of
/// the new node.
package struct JoinToken: Hashable, Sendable {
    /// The SHA-256 hash of the secret. The secret itself is not stored.
    package var hash: [UInt8]
    package var expiresAt: WallTime

    package init(hash: [UInt8], expiresAt: WallTime) {
        self.hash = hash
        self.expiresAt = expiresAt
    }

    func encode(into writer: inout ByteWriter) {
        writer.blob(hash)
        writer.varint(expiresAt)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        hash = Array(try reader.blob())
        expiresAt = try reader.wallTime()
    }
}

/// A stored join token, keyed by node name.
package struct JoinTokenRow: Row {
    package var token: JoinToken
    package init(token: JoinToken) { self.token = token }
    package func encode(into writer: inout ByteWriter) { token.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        token = try JoinToken(from: &reader)
    }
}

extension StateKeys {
    func joinToken(_ name: String) -> RowKey<JoinTokenRow> { RowKey(key(.joinToken).last(name)) }
    var joinTokens: RowPrefix<JoinTokenRow> { RowPrefix(key(.joinToken)) }
}

extension StateReader {
    /// Returns all join tokens, possibly including expired ones.
    package func joinTokens() throws -> [(name: String, token: JoinToken)] {
        var found: [(name: String, token: JoinToken)] = []
        try rows(keys.joinTokens) { key, row in
            if let name = key.last() { found.append((name, row.token)) }
            return true
        }
        return found
    }
}
