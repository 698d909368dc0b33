import Homeserver
import MatrixModel
import Primitives
import Projections
import Sync

extension RoomRows {
    /// For clients that want events as servers send them to each other. The salt is not among it: it keeps
    /// the content hash from telling what a destroyed key sealed.
    func addEnvelopes(to section: inout RoomSection) throws {
        for place in section.timeline.indices {
            section.timeline[place].envelope = try envelope(of: section.timeline[place].event)
        }
        for place in section.state.indices {
            section.state[place].envelope = try envelope(of: section.state[place].event)
        }
    }

    private func envelope(of rendered: RenderedEvent) throws -> [UInt8] {
        let place = StreamPosition(rendered.position)
        guard let event = try reader.event(at: place, in: room)?.event else { return [] }
        func list(_ ids: [EventID]) -> JSONValue { .array(ids.map { .string($0.raw) }) }
        var members: JSONValue = [
            "auth_events": list(event.authEvents),
            "depth": .integer(Int64(clamping: event.depth)),
            "hashes": ["sha256": .string(Base64.encode(event.contentHash))],
            "prev_events": list(event.previousEvents),
        ]
        // A room that is named by its create event is not named in it.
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
