package import Homeserver
package import MatrixModel
import Primitives
import Projections

extension ReadService {
    /// The keys that seal a month's lines; nil where it has none yet.
    package func monthKeys(_ month: UInt64) async throws -> MonthKeys? {
        try await latest(in: PartitionID.audit).reader(.audit).monthKeys(month...month).last
    }

    /// The ID of somebody's key by this node's rows as they are; nil where they have no such account.
    package func keyID(of userID: UserID) throws -> UInt64? {
        try view().home(of: userID).account(userID)?.keyID
    }
}
