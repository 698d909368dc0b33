package import Encryption
package import MatrixModel
package import Projections

extension FactorsSet {
    package var restoreRule: RestoreRule { .keepLatest(.factors(userID)) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        // After a restore, the account may not exist.
        guard try rows[rows.keys.account(userID)] != nil else { return }
        rows.put(
            rows.keys.factors(userID),
            EncryptedRow(index: position.index, ciphertext: ciphertext)
        )
    }
}

extension ItemBinding {
    package static func factors(_ user: UserID) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .credential, name: "factors")
    }
}

extension StateKeys {
    package func factors(_ user: UserID) -> RowKey<EncryptedRow> {
        RowKey(key(.factors).last(user))
    }
}

extension StateReader {
    /// Returns the users who have a device or a row of factors or of browser sessions. For a list
    /// of accounts, these three scans are faster than three lookups for each account.
    package func usersWithLoginRows() throws -> Set<UserID> {
        var found: Set<UserID> = []
        func add(_ user: UserID?) -> Bool {
            if let user { found.insert(user) }
            return true
        }
        let sessions = keys.key(.credentialHashes).raw([CredentialKind.browserSession.rawValue])
        try scan(RowPrefix<DeviceRow>(keys.key(.device))) { key, _ in add(key.text(as: UserID.self))
        }
        try scan(RowPrefix<EncryptedRow>(keys.key(.factors))) { key, _ in
            add(key.last(as: UserID.self))
        }
        try scan(RowPrefix<ExpiringNamesRow>(sessions)) { key, _ in add(key.last(as: UserID.self)) }
        return found
    }
}

extension StateReader {
    package func encryptedFactors(of user: UserID) throws -> [UInt8]? {
        try self[keys.factors(user)]?.ciphertext
    }
}
