package import MatrixModel
import Projections

/// The state store rows that record used OAuth authorisation codes.
extension StateKeys {
    func spentCodes(_ user: UserID) -> RowKey<ExpiringNamesRow> {
        RowKey(key(.spentCodes).last(user))
    }
}

extension StateReader {
    /// Returns the used authorization codes of a user, possibly including expired ones.
    package func spentCodes(of user: UserID) throws -> [ExpiringName] {
        try self[keys.spentCodes(user)]?.names ?? []
    }
}
