import Primitives
package import Projections

extension LoginTokenIssued {
    package var restoreRule: RestoreRule { .undo }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        rows.put(
            rows.keys.loginToken(tokenMAC),
            LoginTokenRow(
                userID: userID,
                expiresAt: expiresAt,
                passwordVersion: passwordVersion
            )
        )
    }
}

extension LoginTokenSpent {
    package var restoreRule: RestoreRule { .keepLatest(.loginToken(hexadecimal(tokenMAC))) }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        rows.delete(rows.keys.loginToken(tokenMAC))
    }
}

extension StateKeys {
    package func loginToken(_ mac: [UInt8]) -> RowKey<LoginTokenRow> {
        RowKey(key(.loginToken).raw(mac))
    }
}

extension StateReader {
    package func loginToken(_ mac: [UInt8]) throws -> LoginTokenRow? {
        try self[keys.loginToken(mac)]
    }
}
