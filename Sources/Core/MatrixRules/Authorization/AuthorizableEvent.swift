package import MatrixModel

/// The input to the authorization rules: an event's unencrypted fields and, for the types that need
/// it, its plaintext content.
package struct AuthorizableEvent: Sendable {
    /// The events that precede an event in its room.
    package enum Ancestry: Hashable, Sendable {
        /// No event precedes it, which is valid only for a create event.
        case none
        /// Only the create event precedes it. The creator may join here without an invitation.
        case createOnly
        case more
    }

    package var type: String
    /// The state key, or nil if this is not a state event.
    package var stateKey: String?
    package var sender: UserID
    /// The content, which is required for create, member and power levels events and otherwise
    /// ignored. A member event needs only `membership`, `join_authorised_via_users_server` and
    /// `third_party_invite`.
    package var content: JSONView?
    package var ancestry: Ancestry
    /// The event's `room_id` field. It is read only for create events.
    package var roomID: RoomID?
    /// Whether the server of `join_authorised_via_users_server` signed the event. This is always
    /// true for local events, because only one server is involved.
    package var isSignedByAuthoriser: Bool

    package init(
        type: String,
        stateKey: String? = nil,
        sender: UserID,
        content: JSONView? = nil,
        ancestry: Ancestry = .more,
        roomID: RoomID? = nil,
        isSignedByAuthoriser: Bool = true
    ) {
        self.type = type
        self.stateKey = stateKey
        self.sender = sender
        self.content = content
        self.ancestry = ancestry
        self.roomID = roomID
        self.isSignedByAuthoriser = isSignedByAuthoriser
    }
}

/// The fields of a member event's content that affect authorization.
package struct MemberContent: Sendable {
    /// The membership, or nil if it is absent or unknown.
    package let membership: Membership?
    /// The unvalidated value of `join_authorised_via_users_server`.
    package let joinAuthoriser: String?
    package let thirdPartyInvite: JSONView?

    package init(_ content: JSONView?) {
        membership = content?["membership"]?.string.flatMap { Membership($0) }
        joinAuthoriser = content?["join_authorised_via_users_server"]?.string
        thirdPartyInvite = content?["third_party_invite"]
    }
}
