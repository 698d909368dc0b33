package import MatrixModel
package import Projections

extension StateKeys {
    func setAsideEvents(_ user: UserID) -> RowPrefix<SetAsideEvent> {
        RowPrefix(key(.setAsideEvent).text(user))
    }

    func setAsideEvent(_ user: UserID, _ number: UInt64) -> RowKey<SetAsideEvent> {
        RowKey(key(.setAsideEvent).text(user).u64(number))
    }
}

extension StateReader {
    /// Returns the row for a number in `DeliveryCursor.setAside`.
    package func setAsideEvent(_ number: UInt64, of user: UserID) throws -> SetAsideEvent? {
        try self[keys.setAsideEvent(user, number)]
    }
}
