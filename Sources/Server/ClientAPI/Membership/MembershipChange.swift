import GatewayCore
import Homeserver
import Identity
import MatrixModel
import MatrixRules
import Primitives

/// A member event that the caller sends, about themselves or about somebody else.
struct MembershipChange: Sendable {
    var roomID: RoomID
    var target: UserID
    var content: MemberContents
    /// Whose profile is in the content, when it is not the caller's.
    var subject: Member?
    /// What the target must be now; empty for whatever the rules allow.
    var required: [Membership] = []
}

extension Call {
    /// The answer names the room.
    @discardableResult
    func change(_ change: MembershipChange) async throws(MatrixError) -> CommandAnswer {
        try await perform(
            .sendEvent(
                SendEvent(
                    roomID: change.roomID,
                    sender: user,
                    senderKeyID: session.keyID,
                    deviceID: session.deviceID,
                    draft: EventIntent(
                        type: "m.room.member",
                        stateKey: ByteString(change.target),
                        content: change.content.bytes,
                        subject: change.subject
                    ),
                    answersRoom: true,
                    isDirect: change.content.isDirect,
                    requiredMemberships: change.required
                )
            ),
            in: partition(of: change.roomID)
        )
    }

    /// `user_id` and `reason` of a body that is about somebody.
    func target(_ body: JSONView) throws(MatrixError) -> (user: UserID, reason: String?) {
        guard let user = UserID(try body.needText("user_id")) else {
            throw .invalidParam("user_id is not a valid user ID")
        }
        return (user, try body.text("reason"))
    }
}
