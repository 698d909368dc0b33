import MatrixRules
package import Primitives

extension LeaveRequested {
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .reconciled }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        // There is nothing to apply, because the room's leader replaces this message with an event.
    }

    package var scopes: [ByteString] { [] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        guard var head = try decider.head(roomID, members: [userID]) else { return .replaced([]) }
        switch head.membership(of: userID) {
        case .leave, .ban: return .replaced([])
        case .join, .invite, .knock: break
        }
        let content = Array(#"{"membership":"leave"}"#.utf8)
        return try decider.changeMember(userID, keyID: userKeyID, to: content, in: &head, context)
    }
}
