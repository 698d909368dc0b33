import Homeserver
package import MatrixModel
import MatrixRules
import Projections

/// The rooms and users that an external account can find.
extension ReadView {
    func isExternal(_ user: UserID) throws -> Bool {
        try home(of: user).account(user)?.kind.isExternal == true
    }

    /// Returns whether a user has joined a room or is invited to it.
    package func isJoinedOrInvited(_ user: UserID, in roomID: RoomID) throws -> Bool {
        let membership = try room(roomID)?.membership(of: user)
        return membership == .join || membership == .invite
    }
}

extension ReadService {
    /// Returns a user and the members of the rooms that the user has joined or is invited to. The
    /// cost is linear in the number of those members.
    ///
    /// - Parameter candidates: The only users that matter to the caller. If they are few, the
    ///   result omits the other members, and the cost does not depend on the size of the rooms.
    package func contacts(
        of user: UserID,
        among candidates: [UserID]? = nil,
        _ consistency: ReadConsistency
    ) async throws -> Set<UserID> {
        let current = [Membership.join.name, Membership.invite.name]
        let rooms = try await latest([user], consistency).home(of: user).memberships(user)
            .filter { current.contains($0.row.membership) }.map(\.roomID)
        let view = try await latest(rooms, consistency)
        var found: Set = [user]
        // The account's partition records a removal later than the room does.
        for roomID in rooms where try view.isJoinedOrInvited(user, in: roomID) {
            guard let room = try view.room(roomID) else { continue }
            guard let candidates, candidates.count <= Self.contactLookupsMax else {
                found.formUnion(try room.currentMembers())
                continue
            }
            for other in candidates where !found.contains(other) {
                if try ![.leave, .ban].contains(room.membership(of: other)) { found.insert(other) }
            }
            if candidates.allSatisfy(found.contains) { break }
        }
        return found
    }

    private static let contactLookupsMax = 16

    /// Returns whether the local replicas have an external account, or could have one in a
    /// partition that is out of service. Deactivated accounts do not count.
    package func mayHaveExternalAccounts() throws -> Bool {
        try view().store.withheld.contains(where: accountPartitions.contains)
            || directoryUsers().values.contains(where: \.isExternal)
    }
}
