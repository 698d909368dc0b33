import Keyspace
package import Primitives
package import Projections

/// Lets one machine into the cluster, and is forgotten. Its name is the new node's.
package struct JoinToken: Hashable, Sendable {
    /// SHA-256 of the secret, which is nowhere here.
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
    /// Expired ones may be among them.
    package func joinTokens() throws -> [(name: String, token: JoinToken)] {
        var found: [(name: String, token: JoinToken)] = []
        try rows(keys.joinTokens) { key, row in
            if let name = key.last() { found.append((name, row.token)) }
            return true
        }
        return found
    }
}
