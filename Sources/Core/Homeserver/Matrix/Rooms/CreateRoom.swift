import Encryption
package import MatrixModel
import MatrixRules
package import Primitives
import Projections

/// A command that creates a room with all its initial events atomically, in one log entry.
///
/// That entry alone determines whether the room exists, and its outbox messages confirm the alias
/// and update the members' accounts. The gateway reserves the alias first, because no response
/// could describe a room that exists although its alias was taken. A reservation expires without
/// cleanup. If another room takes the alias before a late confirmation, the new room has no alias.
package struct CreateRoom: CommandPayload {
    /// The number of salts to try, per partition, for a room ID that maps to this partition. One in
    /// `map.count` attempts succeeds.
    private static let saltTriesPerPartition = 40

    package var creator: Member
    package var version: RoomVersion
    /// The room ID, which the gateway generates so that it maps to this partition. Nil for room
    /// versions that derive the ID from the create event, for which the leader searches for a
    /// suitable ID.
    package var roomID: RoomID?
    /// The initial events in order: the create event, the creator's join, the power levels, other
    /// state and the invitations.
    package var events: [EventIntent]
    package var isPublic: Bool
    /// An alias that is already reserved. It is confirmed through the outbox once the room exists.
    package var alias: RoomAlias?
    package var isDirect: Bool

    package init(
        creator: Member,
        version: RoomVersion,
        roomID: RoomID?,
        events: [EventIntent],
        isPublic: Bool,
        alias: RoomAlias?,
        isDirect: Bool
    ) {
        self.creator = creator
        self.version = version
        self.roomID = roomID
        self.events = events
        self.isPublic = isPublic
        self.alias = alias
        self.isDirect = isDirect
    }

    package static var kind: UInt8 { 1 }

    package func encode(into writer: inout ByteWriter) {
        creator.encode(into: &writer)
        writer.string(version.rawValue)
        writer.optional(roomID)
        writer.varint(events.count)
        for each in events { each.encode(into: &writer) }
        writer.bool(isPublic)
        writer.optional(alias)
        writer.bool(isDirect)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        creator = try Member(from: &reader)
        version = try reader.roomVersion()
        roomID = try reader.optionalString()
        events = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            try EventIntent(from: &reader)
        }
        isPublic = try reader.bool()
        alias = try reader.optionalString()
        isDirect = try reader.bool()
    }

    /// No scope is needed, because the room is new and key allocation is tracked in memory.
    package var scopes: [ByteString] { [] }
    package var largestContent: Int { events.lazy.map(\.content.count).max() ?? 0 }
    package var bytesRecorded: Int {
        events.reduce(0) { $0 + $1.content.count + Command.entryOverheadBytes }
    }

    package var account: ByteString? { ByteString(creator.userID) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let first = events.first, first.type == "m.room.create" else {
            return .rejected(.badJSON("The first event of a room must be m.room.create"))
        }
        guard events.count < StreamPosition.eventsPerEntryMax else {
            return .rejected(.invalidParam("The room creation request contains too many events"))
        }
        var salt: [UInt8]?
        let roomID: RoomID
        if let minted = self.roomID {
            roomID = minted
        } else {
            do throws(EventError) {
                guard let found = try findRoomID(first, in: &decider, context) else {
                    return .rejected(
                        MatrixError(.unknown, "Could not generate a room ID. Try again.")
                    )
                }
                (roomID, salt) = found
            } catch {
                return .rejected(MatrixError(error))
            }
        }
        guard try decider.head(roomID) == nil else {
            return .rejected(MatrixError(.roomInUse, "A room with this ID already exists"))
        }
        guard let keyID = try decider.takeKeyID() else { return .parked }
        if case .absent = decider.keys.key(keyID) { return .parked }
        var head = RoomHead(
            roomID: roomID,
            version: version,
            keyID: keyID,
            number: StreamPosition(context.nextIndex, 0).raw
        )
        let author = EventAuthor(
            sender: creator.userID,
            senderKeyID: creator.keyID,
            isDirect: isDirect,
            isServer: creator.userID.isServerNoticesUser
        )
        var facts: [Fact] = [
            .roomCreated(
                RoomCreated(
                    roomID: roomID,
                    version: version.rawValue,
                    keyID: keyID,
                    creator: creator.userID
                )
            )
        ]
        for (ordinal, draft) in events.enumerated() {
            let made = try decider.append(
                draft,
                by: author,
                to: &head,
                ordinal: ordinal,
                context,
                salt: ordinal == 0 ? salt : nil
            )
            switch made {
            case .failure(let refusal): return refusal.decision(in: head)
            case .success(let more): facts += more
            }
        }
        if isPublic {
            facts.append(.roomPublished(RoomPublished(roomID: roomID, isPublic: true)))
            head.isPublic = true
        }
        if let alias {
            let message = AliasConfirmed(alias: alias, roomID: roomID, creator: creator.userID)
            facts.append(message.queued(for: decider.map.partition(of: alias)))
        }
        head.lastIndex = context.nextIndex
        decider.rooms[roomID] = head
        return .append(facts, .room(roomID))
    }

    /// Searches for a salt that gives the create event a hash, and thus a room ID, that maps to
    /// this partition.
    private func findRoomID(
        _ draft: EventIntent,
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws(EventError) -> (RoomID, [UInt8])? {
        let event = EventDraft(
            roomID: nil,
            type: draft.type.raw,
            stateKey: draft.stateKey?.raw,
            sender: creator.userID,
            originServerTimestamp: Int64(context.now.milliseconds),
            depth: 1,
            prevEvents: [],
            authEvents: [],
            content: draft.content
        )
        let trials = try EventBuilder.trials(of: event, version: version)
        for _ in 0..<decider.map.count * Self.saltTriesPerPartition {
            let salt = decider.random.bytes(PDU.saltCount)
            let roomID = RoomID(create: trials.eventID(salt: salt))
            if decider.map.partition(of: roomID) == decider.partition { return (roomID, salt) }
        }
        return nil
    }
}
