import Encryption
package import MatrixModel
package import Primitives
import Projections

/// Sets a pusher as a client wants it, or removes it.
package struct SetPusher: CommandPayload {
    /// One more takes the place of the oldest.
    package static let perUserMax = 32

    package var userID: UserID
    package var deviceID: DeviceID
    package var id: PusherID
    /// A JSON object; empty: remove it.
    package var content: [UInt8]
    package init(userID: UserID, deviceID: DeviceID, id: PusherID, content: [UInt8]) {
        self.userID = userID
        self.deviceID = deviceID
        self.id = id
        self.content = content
    }

    package static var kind: UInt8 { 44 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(deviceID)
        id.encode(into: &writer)
        writer.blob(content)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceID = try reader.string()
        id = try PusherID(from: &reader)
        content = Array(try reader.blob())
    }

    static func scope(of user: UserID) -> ByteString { "pushers\u{0}\(user)" }
    package var scopes: [ByteString] { [Self.scope(of: userID)] }
    package var relieves: Bool { content.isEmpty }
    package var bytesRecorded: Int { content.count + Command.bytesAround }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let all = try decider.rows.allPushers(of: userID)
        func gone(_ id: PusherID) -> Fact { .pusherSet(PusherSet(userID: userID, id: id)) }
        guard !content.isEmpty else {
            return all.contains { $0.id == id }
                ? .append([gone(id)], .done) : .repeated(.done, after: .zero)
        }
        return try decider.withKey(userID) { decider, key in
            let binding = ItemBinding.pusher(userID, id)
            // Apps say at each start what they said before.
            if let known = all.first(where: { $0.id == id })?.row, known.deviceID == deviceID,
                (try? ItemSealer.open(known.sealed, for: binding, with: key)) == content
            {
                return .repeated(.done, after: .zero)
            }
            var others = all.filter { $0.id != id }
            var facts: [Fact] = []
            for other in others
            where try decider.rows.device(userID, other.row.deviceID) == nil {
                facts.append(gone(other.id))
                others.removeAll { $0.id == other.id }
            }
            for other in others.prefix(max(0, others.count + 1 - Self.perUserMax)) {
                facts.append(gone(other.id))
            }
            let set = PusherSet(
                userID: userID,
                id: id,
                deviceID: deviceID,
                setAt: context.now,
                sealed: decider.seal(content, binding, key)
            )
            return .append(facts + [.pusherSet(set)], .done)
        }
    }
}

/// Notes up to where a push gateway took what happened: whoever pushes next goes on behind it.
package struct NotePushed: CommandPayload {
    package var pushed: EventsPushed
    package init(_ pushed: EventsPushed) { self.pushed = pushed }

    package static var kind: UInt8 { 45 }
    /// The same again does no harm.
    package static var isRemembered: Bool { false }

    package func encode(into writer: inout ByteWriter) { pushed.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        pushed = try EventsPushed(from: &reader)
    }

    /// It goes forward only, whatever is under way: one node pushes at a time.
    package var scopes: [ByteString] { [] }
    package var relieves: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let rows = decider.rows
        let key = rows.keys.pushed(pushed.userID, pushed.id, PartitionID(pushed.partition))
        guard try rows[rows.keys.pusher(pushed.userID, pushed.id)] != nil,
            try rows.counter(key) < pushed.position
        else { return .repeated(.done, after: .zero) }
        return .append([.eventsPushed(pushed)], .done)
    }
}
