import Encryption
package import MatrixModel
package import Primitives
import Projections

extension SetProfile {
    package init(
        userID: UserID,
        _ profile: Profile,
        updatesRooms: Bool = true,
        replacing: LogIndex? = nil
    ) {
        self.userID = userID
        self.profile = profile.encoded
        self.updatesRooms = updatesRooms
        self.replacing = replacing
    }

    package init(
        userID: UserID,
        displayName: String?,
        avatarURL: String?,
        replacing: LogIndex? = nil
    ) {
        self.init(
            userID: userID,
            Profile(displayName: displayName, avatarURL: avatarURL),
            replacing: replacing
        )
    }

    package var scopes: [ByteString] { [ByteString(userID), MembershipRow.scope(of: userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            if let replacing, try decider.rows.profile(userID)?.index ?? .zero != replacing {
                return .rejected(.changedMeanwhile)
            }
            let ciphertext = decider.encrypt(profile, .profile(userID), key)
            var facts: [Fact] = [.profileSet(ProfileSet(userID: userID, ciphertext: ciphertext))]
            facts += decider.references(in: profile, by: userID, from: .profile(userID))
            guard updatesRooms else { return .append(facts, .done) }
            var update = try Profile(profile).memberProfile
            let before = try decider.rows.profile(userID).flatMap {
                decider.decrypt($0.ciphertext, .profile(userID), key).flatMap { try? Profile($0) }
            }
            update.markUnchangedField(since: before ?? Profile())
            let encryptedMemberProfile = decider.encrypt(update.encoded, .profile(userID), key)
            for (room, row) in try decider.rows.memberships(userID) where row.membership == "join" {
                let message = ProfileUpdateRequested(
                    userID: userID,
                    roomID: room,
                    encryptedProfile: encryptedMemberProfile,
                    userKeyID: key.id.raw
                )
                facts.append(message.queued(for: decider.map.partition(of: room)))
            }
            return .append(try decider.bundlingMessages(in: facts), .done)
        }
    }
}
