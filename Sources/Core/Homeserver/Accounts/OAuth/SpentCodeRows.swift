import Keyspace
package import MatrixModel
import Projections

extension StateKeys {
    func spentCodes(_ user: UserID) -> RowKey<ExpiringNamesRow> {
        RowKey(key(.spentCodes).last(user))
    }
}

extension StateReader {
    /// Expired ones may be among them.
    package func spentCodes(of user: UserID) throws -> [ExpiringName] {
        try self[keys.spentCodes(user)]?.names ?? []
    }
}
