import MatrixModel
package import Primitives

extension CloseRoom {
    /// The maximum number of members in one command.
    package static let membersMax = 100

    /// No scope is needed, because the `RoomHead` includes changes that are in flight.
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard var head = try decider.head(roomID, members: members) else {
            return .rejected(.notFound("Room not found"))
        }
        let content = Array(#"{"membership":"leave"}"#.utf8)
        var facts: [Fact] = []
        var ordinal = 0
        for member in members {
            // The event has no content to encrypt, so any existing user key is sufficient.
            let slot = StateSlot("m.room.member", member.raw)
            try decider.rows.loadState([slot], in: &head)
            guard let keyID = head.event(at: slot)?.senderKeyID else { continue }
            let made = try decider.append(
                EventIntent(type: "m.room.member", stateKey: ByteString(member), content: content),
                by: EventAuthor(sender: member, senderKeyID: keyID),
                to: &head,
                ordinal: ordinal,
                context
            )
            switch made {
            case .failure(.parked): return .parked
            // The user has already left or was banned.
            case .failure: continue
            case .success(let more):
                facts += more
                ordinal += 1
            }
        }
        facts.append(.roomPublished(RoomPublished(roomID: roomID, isPublic: false)))
        head.isPublic = false
        head.lastIndex = context.nextIndex
        decider.rooms[roomID] = head
        return .append(facts, .done)
    }
}
