import Encryption
import Keyspace
package import MatrixModel
package import Primitives

/// A new profile. Name and avatar reach every joined room by the outbox.
package struct SetProfile: CommandPayload {
    package var userID: UserID
    /// A JSON object.
    package var profile: [UInt8]
    /// Name or avatar are others than before: rooms show them.
    package var isSeen: Bool
    /// The profile that this one was made from, by the log index that set it; zero where there was none.
    /// If it is another one by now, nothing happens. Nil takes the place of any.
    package var replacing: LogIndex?

    package init(
        userID: UserID,
        _ profile: Profile,
        isSeen: Bool = true,
        replacing: LogIndex? = nil
    ) {
        self.userID = userID
        self.profile = profile.encoded
        self.isSeen = isSeen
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

    package static var kind: UInt8 { 23 }
    package static var version: UInt8 { 3 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(profile)
        writer.bool(isSeen)
        writer.basis(replacing)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        profile = Array(try reader.blob())
        isSeen = try reader.bool()
        replacing = try reader.basis()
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
            let sealed = decider.seal(profile, .profile(userID), key)
            var facts: [Fact] = [.profileSet(ProfileSet(userID: userID, sealed: sealed))]
            guard isSeen else { return .append(facts, .done) }
            let whole = try Profile(profile)
            let face =
                whole.others.isEmpty
                ? sealed : decider.seal(whole.face.encoded, .profile(userID), key)
            for (room, row) in try decider.rows.memberships(userID) where row.membership == "join" {
                let message = ProfileSpread(
                    userID: userID,
                    roomID: room,
                    sealedProfile: face,
                    userKeyID: key.id.raw
                )
                facts.append(message.queued(for: decider.map.partition(of: room)))
            }
            return .append(facts, .done)
        }
    }
}
