package import Homeserver
package import MatrixModel
import Primitives
package import Projections

/// Looks up the keys that encrypt audit entries.
extension ReadService {
    /// Returns the keys that encrypt a month's audit entries, or nil if the month has none yet.
    package func monthKeys(_ month: UInt64) async throws -> MonthKeys? {
        try await latest(in: PartitionID.audit).reader(.audit).monthKeys(month...month).last
    }

    /// Returns the newest keys, up to those of `month`, with which this node can encrypt now.
    package func localMonthKeys(upTo month: UInt64) throws -> MonthKeys? {
        try view().reader(.audit).monthKeys(0...month).last { keys in
            [keys.names, keys.details].allSatisfy {
                if case .found = renderer.decryptor.key($0) { true } else { false }
            }
        }
    }

    /// Returns the rows of the audit log, after this node has received the keys that they need.
    package func latestAuditLog() async throws -> StateReader {
        let rows = try await latest(in: PartitionID.audit).reader(.audit)
        _ = try await latestIndex(of: .keys)
        return rows
    }

    /// Returns the ID of a user's content key from the local replica, or nil if it has no such
    /// account.
    package func keyID(of userID: UserID) throws -> UInt64? {
        try view().home(of: userID).account(userID)?.keyID
    }
}
