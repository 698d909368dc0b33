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
        for index in section.timeline.indices {
            section.timeline[index].envelope = try envelope(of: section.timeline[index].event)
        }
        for index in section.state.indices {
            section.state[index].envelope = try envelope(of: section.state[index].event)
        }
    }

    private func envelope(of rendered: RenderedEvent) throws -> [UInt8] {
        let index = StreamPosition(rendered.position)
        guard let event = try reader.event(at: index, in: room)?.event else { return [] }
        func list(_ ids: [EventID]) -> JSONValue { .array(ids.map { .string($0.raw) }) }
        var members: JSONValue = [
            "auth_events": list(event.authEvents),
            "depth": .integer(Int64(clamping: event.depth)),
            "hashes": ["sha256": .string(Base64.encode(event.contentHash))],
            "prev_events": list(event.previousEvents),
        ]
        // If the room ID is the hash of the create event, that event has no `room_id`.
        if event.type != "m.room.create" || version?.roomIDIsCreateHash != true {
            members["room_id"] = .string(roomID.raw)
        }
        let signature = JSONValue.Member(
            event.signingKeyID.raw,
            .string(Base64.encode(event.signature))
        )
        let server = String(event.sender.serverName)
        members["signatures"] = .object([.init(server, .object([signature]))])
        return Array(members.serialized().dropFirst().dropLast())
    }
}
