import Encryption
package import Projections

extension ServerKeyGenerationRow {
    /// Returns nil unless `wrapped` is the secret of a generation.
    init?(wrapped: [UInt8]) {
        guard let header = try? WrappedHeader(of: wrapped[...]), header.kind.isServerKeyGeneration
        else { return nil }
        keyID = header.id.raw
        number = header.keyEpoch
        followsCompromise = header.kind == .serverAfterCompromise
    }
}

extension StateKeys {
    fileprivate func serverKeyGeneration(_ keyID: UInt64) -> RowKey<ServerKeyGenerationRow> {
        RowKey(key(.serverKeyGeneration).u64(keyID))
    }
    fileprivate var serverKeyGenerations: RowPrefix<ServerKeyGenerationRow> {
        RowPrefix(key(.serverKeyGeneration))
    }
}

extension Projector {
    /// Stores a wrapped key, and indexes it if it is the secret of a generation.
    mutating func putKey(_ id: UInt64, wrapped: [UInt8]) {
        put(keys.wrappedKey(id), BareRow(wrapped))
        if let row = ServerKeyGenerationRow(wrapped: wrapped) {
            put(keys.serverKeyGeneration(id), row)
        }
    }
}

extension StateReader {
    /// Returns the server key generations after the first, oldest first.
    package func serverKeyGenerations() throws -> [ServerKeyGenerationRow] {
        var found: [ServerKeyGenerationRow] = []
        try rows(keys.serverKeyGenerations) { _, row in
            found.append(row)
            return true
        }
        return found
    }
}

extension [ServerKeyGenerationRow] {
    /// The oldest generation that is not compromised, or nil if that is the first generation.
    package var firstTrusted: ServerKeyGenerationRow? { last { $0.followsCompromise } }

    /// Returns whether an item of user data was encrypted before the latest compromise.
    package func isCompromised(item: [UInt8]) throws -> Bool {
        guard let trusted = firstTrusted else { return false }
        return try ItemSealer.keyIDs(of: item[...]).generation.raw < trusted.keyID
    }
}
