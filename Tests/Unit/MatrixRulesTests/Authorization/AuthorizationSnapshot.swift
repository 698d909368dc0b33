import MatrixModel
import MatrixRules
import Primitives

/// An in-memory `AuthorizationState`.
struct AuthorizationSnapshot: AuthorizationState, Sendable {
    var power: RoomPower?
    var joinRules: JoinRules = .absent
    var memberships: [UserID: Membership] = [:]
    var thirdPartyInvites: [ByteString: ThirdPartyInvite] = [:]

    func membership(of user: UserID) -> Membership { memberships[user] ?? .leave }
    func thirdPartyInvite(token: String) -> ThirdPartyInvite? {
        thirdPartyInvites[ByteString(token)]
    }
}
