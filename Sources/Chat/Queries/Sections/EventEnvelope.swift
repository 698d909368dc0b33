import Homeserver
import MatrixModel
import Primitives
import Projections
import Sync

/// Adds the federation format fields to the events of a room section.
extension RoomRows {
    /// Adds the federation format fields, for clients that request them. The salt is omitted,
    /// because it prevents the content hash from revealing content whose key was destroyed.
    func addEnvelopes(to section: inout RoomSection) throws {
        let key = try renderer.decryptor.signingKey()
        for index in section.timeline.indices {
            section.timeline[index].envelope = try envelope(of: section.timeline[index].event, key)
        }
        for index in section.state.indices {
            section.state[index].envelope = try envelope(of: section.state[index].event, key)
        }
    }

    private func envelope(of rendered: RenderedEvent, _ key: SigningKey) throws -> [UInt8] {
        let index = StreamPosition(rendered.position)
        guard let event = try reader.event(at: index, in: room)?.event, let version,
            event.importOrder == nil
        else {
            return []
        }
        func list(_ ids: [EventID]) -> JSONValue { .array(ids.map { .string($0.raw) }) }
        var members: JSONValue = [
            "auth_events": list(event.authEvents),
            "depth": .integer(Int64(clamping: event.depth)),
            "hashes": ["sha256": .string(Base64.encode(event.contentHash))],
            "prev_events": list(event.previousEvents),
        ]
        // If the room ID is the hash of the create event, that event has no `room_id`.
        let hasRoomID = event.type != "m.room.create" || !version.roomIDIsCreateHash
        if hasRoomID { members["room_id"] = .string(roomID.raw) }
        let draft = EventDraft(
            roomID: hasRoomID ? roomID : nil,
            type: event.type.raw,
            stateKey: event.stateKey?.raw,
            sender: event.sender,
            originServerTimestamp: Int64(clamping: event.originServerTimestamp.milliseconds),
            depth: Int64(clamping: event.depth),
            prevEvents: event.previousEvents,
            authEvents: event.authEvents,
            content: event.clear
        )
        let server = String(event.sender.serverName)
        let signed = try EventBuilder(server: ServerName(trusted: server), signingKey: key)
            .signature(of: draft, contentHash: event.contentHash, version: version)
        let signature = JSONValue.Member(signed.keyID, .string(Base64.encode(signed.bytes)))
        members["signatures"] = .object([.init(server, .object([signature]))])
        return Array(members.serialized().dropFirst().dropLast())
    }
}
