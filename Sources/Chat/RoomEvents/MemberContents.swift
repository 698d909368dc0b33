package import Homeserver
package import MatrixModel
package import MatrixRules

/// The content of an `m.room.member` event that this server creates.
package struct MemberContents: Sendable {
    package var membership: Membership
    package var profile = Profile()
    package var isDirect = false
    package var authoriser: UserID?
    package var reason: String?

    package init(_ membership: Membership, reason: String? = nil) {
        self.membership = membership
        self.reason = reason
    }

    package init(_ membership: Membership, of member: Member, reason: String? = nil) {
        self.init(membership, reason: reason)
        profile = Profile(displayName: member.displayName, avatarURL: member.avatarURL)
    }

    /// The content as canonical JSON. The keys are written in sorted order.
    package var bytes: [UInt8] {
        var writer = JSONWriter(reserving: 160)
        writer.object { writer in
            profile.write(into: &writer)
            if isDirect { writer.member("is_direct", true) }
            if let authoriser { writer.member("join_authorised_via_users_server", authoriser.raw) }
            writer.member("membership", membership.name)
            if let reason { writer.member("reason", reason) }
        }
        return writer.finish()
    }
}
