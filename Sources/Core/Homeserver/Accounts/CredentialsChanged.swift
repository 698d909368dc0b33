extension CredentialsChanged {
    package var restoreRule: RestoreRule { .keepLatest(.password(userID)) }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        // The spent credentials were bound to an earlier version, so they are invalid anyway.
        if let account = try rows[rows.keys.account(userID)],
            account.passwordVersion < passwordVersion
        {
            rows.delete(rows.keys.spentCodes(userID))
        }
        try rows.change(rows.keys.account(userID)) {
            $0.encryptedCredentials = encryptedCredentials
            $0.passwordVersion = max($0.passwordVersion, passwordVersion)
        }
    }
}
