package import MatrixModel
package import Primitives

extension PeerPresence {
    package var lane: PeerLane { .requests }
    package var reservedBytes: Int { 32 + 64 * users.count }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// The maximum number of users in one message. More users are split across messages.
    package static let usersMax = 1_000
    package static let nodesMax = 64

    /// The kind of presence message: incremental, or part of the full state.
    package enum Part: UInt8, Sendable {
        /// Incremental changes, broadcast to all nodes and numbered without gaps.
        case updates = 1
        /// A part of the sender's full state, for a node that requested it. Parts are numbered from
        /// 1.
        case some = 2
        case last = 3
    }

    /// A user's status message and its age. The newest one takes precedence.
    package struct Status: Hashable, Sendable {
        package var text: String
        package var ago: UInt64
        package init(_ text: String, ago: UInt64) {
            self.text = text
            self.ago = ago
        }
    }

    /// The presence last published to users who share a room with this user, and its age.
    package struct Published: Hashable, Sendable {
        package var presence: Presence
        package var ago: UInt64
        package init(_ presence: Presence, ago: UInt64) {
            self.presence = presence
            self.ago = ago
        }
    }
}

extension PeerPresence.User {
    /// The current, recalled and published presence occupy two bits each.
    private static let hasStatus: UInt8 = 1 << 6
    private static let hasPublished: UInt8 = 1 << 7
    /// Without `hasPublished`, the bits of the published presence are free.
    private static let hasSetBy: UInt8 = 1 << 4

    func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        var flags = presence.rawValue | recalled.rawValue << 2
        if status != nil { flags |= Self.hasStatus }
        if let published { flags |= Self.hasPublished | published.presence.rawValue << 4 }
        if published == nil, setBy != nil { flags |= Self.hasSetBy }
        writer.u8(flags)
        writer.varint(activeAgo.map { $0 &+ 1 } ?? 0)
        if let status {
            writer.varint(status.ago)
            writer.string(status.text)
        }
        if let published {
            writer.varint(published.ago)
        } else if let setBy {
            writer.string(setBy)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        let flags = try reader.u8()
        func presence(_ bits: UInt8) throws(DecodeError) -> Presence {
            guard let presence = Presence(rawValue: flags >> bits & 3) else {
                throw .invalid("unknown presence state")
            }
            return presence
        }
        self.presence = try presence(0)
        recalled = try presence(2)
        let ago = try reader.varint()
        activeAgo = ago == 0 ? nil : ago - 1
        if flags & Self.hasStatus != 0 {
            let ago = try reader.varint()
            status = PeerPresence.Status(try reader.string(), ago: ago)
        }
        guard flags & Self.hasPublished != 0 else {
            if flags & Self.hasSetBy != 0 { setBy = try reader.string() as DeviceID }
            return
        }
        published = PeerPresence.Published(try presence(4), ago: try reader.varint())
    }
}
