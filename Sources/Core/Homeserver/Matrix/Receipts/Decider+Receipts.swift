package import MatrixModel
import MatrixRules
import Primitives
import Projections

extension Decider {
    /// Returns the error for receipts of a user who is not in the room, or nil if they are allowed.
    ///
    /// A gateway validates receipts against its own replica, which may not yet contain a ban.
    package mutating func rejection(of set: ReceiptsSet) throws -> MatrixError? {
        // Receipts for an unknown room have no effect.
        guard let room = try rows.room(set.roomID) else { return nil }
        for receipt in set.receipts {
            let user = receipt.userID
            // The stored row comes first, so that readers do not fill the cache of room heads. The
            // head also contains a join that is not yet in the state store.
            let stored = try rows.state("m.room.member", ByteString(user), in: room)
            if let stored, Membership(ofContent: stored.event.clear[...]) == .join { continue }
            guard try head(set.roomID, members: [user])?.membership(of: user) == .join else {
                return .forbidden("You are not in this room")
            }
        }
        return nil
    }
}
