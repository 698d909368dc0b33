import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync

/// Serves the endpoints that read a room's state and members.
extension ReadView {
    /// Serves `GET /rooms/{roomId}/state`: the full state, as of the reader's leave event if the
    /// reader has left.
    package func state(roomID: RoomID, by requester: Requester) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let access = try access(roomID, requester)
            var writer = JSONWriter(reserving: 16_384)
            writer.beginArray()
            let now = now()
            try access.state(before: access.stateEnd ?? .end, .everything) {
                try access.stateExtras($0).writeState(into: &writer, roomID: roomID, now: now)
                return true
            }
            writer.endArray()
            return writer.finish()
        }
    }

    /// Serves `GET /rooms/{roomId}/state/{eventType}/{stateKey}`: the content, or the whole event
    /// with `format=event`.
    package func stateEvent(
        roomID: RoomID,
        type: ByteString,
        stateKey: ByteString,
        format: String?,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let access = try access(roomID, requester)
            guard let event = try access.rows.state(type, stateKey, until: access.stateEnd) else {
                throw MatrixError.notFound("State event not found")
            }
            guard format == "event" else { return Array(event.content) }
            var writer = JSONWriter(reserving: 1_024)
            try access.extras(event, for: requester)
                .write(into: &writer, roomID: roomID, now: now())
            return writer.finish()
        }
    }

    /// Serves `GET /rooms/{roomId}/members`: the member events, either current or as of a token.
    package func members(
        roomID: RoomID,
        at: String?,
        membership: String?,
        notMembership: String?,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let wanted = try membershipParameter(membership, "membership")
            let unwanted = try membershipParameter(notMembership, "not_membership")
            let access = try access(roomID, requester)
            var end = access.stateEnd ?? .end
            if let at, !at.isEmpty {
                end = min(end, try position(ofToken: at, access) ?? end)
            }
            var writer = JSONWriter(reserving: 16_384)
            writer.beginObject()
            writer.key("chunk")
            writer.beginArray()
            let now = now()
            try access.state(before: end, .members) { event in
                if wanted != nil || unwanted != nil {
                    let word = Membership(ofContent: event.content)
                    // The two parameters are combined with OR.
                    let isAdmitted = word == wanted || unwanted.map { word != $0 } ?? false
                    guard isAdmitted else { return true }
                }
                try access.stateExtras(event).writeState(into: &writer, roomID: roomID, now: now)
                return true
            }
            writer.endArray()
            writer.endObject()
            return writer.finish()
        }
    }

    private func membershipParameter(
        _ text: String?,
        _ name: String
    ) throws(MatrixError) -> Membership? {
        guard let text, !text.isEmpty else { return nil }
        guard let word = Membership(text) else {
            throw .invalidParam("\(name) is not a valid membership value")
        }
        return word
    }

    /// Serves `GET /rooms/{roomId}/joined_members`, to joined members only.
    package func joinedMembers(
        roomID: RoomID,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let access = try access(roomID, requester)
            guard access.isJoined else {
                throw MatrixError.forbidden("You are not in this room")
            }
            var writer = JSONWriter(reserving: 4_096)
            writer.beginObject()
            writer.key("joined")
            writer.beginObject()
            try access.rows.currentState(.members) { scanned in
                let event = try scanned.render()
                guard let userID = event.stateKey else { return true }
                guard let content = try? JSONDocument(parsing: event.content).root,
                    Membership(of: content) == .join
                else { return true }
                writer.key(userID)
                writer.beginObject()
                if let url = StateField.memberAvatar.value(in: content) {
                    writer.member("avatar_url", url)
                }
                if let name = StateField.displayName.value(in: content) {
                    writer.member("display_name", name)
                }
                writer.endObject()
                return true
            }
            writer.endObject()
            writer.endObject()
            return writer.finish()
        }
    }
}
