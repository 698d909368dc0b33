package import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections

/// Reads the items of an account for an export, in an order that depends only on their keys.
extension ReadView {
    /// Visits a user's account data in the form that clients receive.
    package func allAccountData(
        of user: UserID,
        _ body: (RoomID?, _ type: ByteString, _ content: [UInt8]) throws -> Void
    ) throws {
        for (roomID, type, _) in try home(of: user).accountData(user) {
            let content =
                try roomID == nil && type == "m.push_rules"
                ? pushRules(of: user)?.rules.content.serialized() : accountData(user, roomID, type)
            if let content { try body(roomID, type, content) }
        }
    }

    /// Visits a user's files, except those whose purge waits for a legal hold.
    package func unpurgedMedia(of user: UserID, _ body: (MediaListItem) throws -> Void) throws {
        let purged = Set(try home(of: user).deferredPurges(of: user))
        var page = try media(of: user, limit: 1_000)
        while let last = page.last {
            for item in page where !purged.contains(ByteString(item.id.text)) { try body(item) }
            page = try media(of: user, after: last.id.text, limit: 1_000)
        }
    }

    /// Returns the rooms that a user has forgotten.
    package func forgottenRooms(of user: UserID) throws -> [RoomID] {
        try home(of: user).memberships(user).filter(\.row.isForgotten).map(\.roomID)
    }

    /// Returns a user's signatures of the current master keys of other active users.
    package func verifications(by user: UserID) throws -> [KeySignature] {
        let rows = home(of: user)
        var targets: Set<UserID> = []
        try rows.rows(RowPrefix<BareRow>(rows.keys.key(.keySignature).text(user))) { key, _ in
            if let target = key.text(as: UserID.self), target != user { targets.insert(target) }
            return true
        }
        return try targets.sorted().flatMap { target -> [KeySignature] in
            guard try account(target)?.isDeactivated == false,
                let keys = try crossSigningKeys(of: target)
            else { return [] }
            let master = CrossSigningKeys.id(of: keys.master)
            return try rows.signatures(by: user, of: target).filter { $0.targetID == master }
        }
    }
}
