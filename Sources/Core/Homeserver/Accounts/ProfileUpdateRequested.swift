import Encryption
import MatrixModel
import MatrixRules
package import Primitives

extension ProfileUpdateRequested {
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .lost }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        // There is nothing to apply, because the room's leader converts the message into an event
        // before appending it.
    }

    package var scopes: [ByteString] { [] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        guard var head = try decider.head(roomID, members: [userID]),
            head.membership(of: userID) == .join
        else { return .replaced([]) }
        let key: UserKey
        switch decider.userKey(userKeyID, toOpen: encryptedProfile) {
        case .destroyed, .lost: return .replaced([])
        case .absent: return .parked
        case .found(let found): key = found
        }
        var profile = try Profile(
            ItemSealer.open(encryptedProfile, for: .profile(userID), with: key)
        )
        // The user may have chosen another name or avatar for this room.
        if let event = head.event(at: StateSlot("m.room.member", userID.raw)),
            event.redactedBy == nil, let content = decider.senderContent(of: event, in: head),
            let current = try? Profile(Array(content))
        {
            profile.keepUnchangedField(of: current)
        }
        var content = JSONWriter()
        content.beginObject()
        profile.write(into: &content)
        content.member("membership", "join")
        content.endObject()
        return try decider.changeMember(
            userID,
            keyID: userKeyID,
            to: content.finish(),
            in: &head,
            context
        )
    }
}

/// The `unchanged` member of a profile update, which names the field that rooms must keep.
extension Profile {
    private static let unchangedKey = "unchanged"

    /// Records which field still has its value from `before`, if exactly one of the two does.
    mutating func markUnchangedField(since before: Profile) {
        func isSame(_ old: String?, _ new: String?) -> Bool {
            (old ?? "").sameBytes(as: new ?? "")
        }
        let isSameName = isSame(before.displayName, displayName)
        guard isSameName != isSame(before.avatarURL, avatarURL) else { return }
        customFields = [.init(Self.unchangedKey, isSameName ? "displayname" : "avatar_url")]
    }

    fileprivate mutating func keepUnchangedField(of current: Profile) {
        let field = customFields.first { $0.key == Self.unchangedKey }?.value
        if field == "displayname" { displayName = current.displayName }
        if field == "avatar_url" { avatarURL = current.avatarURL }
    }
}
