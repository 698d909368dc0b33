import MatrixModel
import MatrixRules
package import Primitives

extension SendEvent {
    /// No scope is needed, because the `RoomHead` includes changes that are in flight.
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { draft.redacts != nil }
    package var largestContent: Int { draft.content.count }

    package var account: ByteString? { ByteString(sender) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard var head = try decider.head(roomID, members: checkedMembers) else {
            let isJoin = draft.type == "m.room.member"
            return .rejected(
                isJoin
                    ? .notFound("Room not found")
                    : .forbidden("You are not a member of this room")
            )
        }
        switch try check(head, in: &decider) {
        case .refused(let error): return .rejected(error)
        case .nothingToDo: return .repeated(.room(roomID), after: head.lastIndex)
        case .allowed: break
        }
        let author = EventAuthor(
            sender: sender,
            senderKeyID: senderKeyID,
            deviceID: deviceID,
            transactionID: transactionID,
            isDirect: isDirect,
            mayRepeat: !returnsRoomID
        )
        switch try decider.append(draft, by: author, to: &head, context) {
        case .failure(let refusal): return refusal.decision(in: head)
        case .success(var facts):
            guard !returnsRoomID, let eventID = head.lastEventID else {
                return .append(facts, .room(roomID))
            }
            if let target = draft.redacts {
                facts += try decider.redactEdits(of: target, by: author, in: &head, context)
            }
            return .append(facts, .event(eventID))
        }
    }

    private enum Check {
        case allowed, nothingToDo
        case refused(MatrixError)
    }

    /// The users whose membership `check` reads.
    private var checkedMembers: [UserID] {
        guard draft.type == "m.room.member", let target = draft.stateKey else { return [sender] }
        return [sender, UserID(trusted: target.raw)]
    }

    /// Whether the event changes the sender's own membership and nothing else.
    private var changesOnlyOwnMembership: Bool {
        draft.type == "m.room.member" && draft.stateKey == ByteString(sender)
            && draft.redacts == nil && draft.relation == nil
    }

    /// The state events from which a redaction can remove a rule of the room.
    static let policySlots = [
        "m.room.retention", "m.room.power_levels", "m.room.join_rules", "m.room.encryption",
        "m.room.server_acl", "m.room.tombstone",
    ].map { StateSlot($0) }

    /// Returns an error if a redaction would change a rule without the checks of that change.
    private func refusal(
        toRedact target: EventID,
        at slot: StateSlot,
        in decider: inout Decider
    ) throws -> MatrixError? {
        guard Self.policySlots.contains(slot), let head = try decider.head(roomID, loading: [slot]),
            head.event(at: slot)?.eventID == target
        else { return nil }
        if slot == RoomRetention.slot {
            return .forbidden(
                "The current m.room.retention event cannot be redacted. Replace it first"
            )
        }
        guard head.power?.permits(sender, sending: slot.type, isState: true) != true else {
            return nil
        }
        return .forbidden("Your power level is too low to change \(slot.type) by redacting it")
    }

    private func check(
        _ head: RoomHead,
        in decider: inout Decider
    ) throws -> Check {
        // The authorization rules have exceptions to this rule for events that servers generate.
        guard head.membership(of: sender) == .join || changesOnlyOwnMembership
        else { return .refused(.forbidden("You are not a member of this room")) }
        if let target = draft.redacts {
            guard let event = try decider.findEvent(target, in: roomID) else {
                return .refused(.notFound("The event to redact was not found in this room"))
            }
            guard
                head.power?.permitsRedaction(
                    by: sender,
                    of: event.sender
                ) == true
            else { return .refused(.forbidden("You do not have permission to redact this event")) }
            if event.slot == StateSlot("m.room.create"), !head.version.redactionSparesCreate {
                return .refused(
                    .forbidden("The m.room.create event cannot be redacted in this room version")
                )
            }
            if let slot = event.slot,
                let error = try refusal(toRedact: target, at: slot, in: &decider)
            {
                return .refused(error)
            }
        }
        if draft.setsRetention, let head = try decider.head(roomID, loading: [RoomRetention.slot]),
            !RoomRetention.permits(sender, toSet: draft.content, in: head)
        {
            return .refused(
                .forbidden(
                    "You need power level 100 for a change that can shorten message retention"
                )
            )
        }
        // Up to room version 5, the rules accept this type from any user of the server in the state
        // key, regardless of power level.
        if draft.type == "m.room.aliases",
            head.power?.permits(
                sender,
                sending: draft.type.raw,
                isState: draft.stateKey != nil
            ) != true
        {
            return .refused(.forbidden("Your power level is too low to send m.room.aliases"))
        }
        guard draft.type == "m.room.member", let target = draft.stateKey else { return .allowed }
        let now = head.membership(of: UserID(trusted: target.raw))
        if !requiredMemberships.isEmpty, !requiredMemberships.contains(now) {
            return .refused(
                .forbidden("This action is not allowed while the user's membership is \(now.name)")
            )
        }
        if returnsRoomID, target == ByteString(sender), now == .join,
            let content = try? JSONDocument(parsing: draft.content).root,
            content["membership"]?.isString("join") == true
        {
            return .nothingToDo
        }
        return .allowed
    }
}
