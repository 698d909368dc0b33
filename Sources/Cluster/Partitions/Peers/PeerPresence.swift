package import MatrixModel
package import Primitives

/// A message with a node's view of user presence.
///
/// Presence is held only in memory and is delivered on a best-effort basis. A receiver detects a
/// missed message by its number and requests the full state. A node that stops sending is
/// considered to have no users.
///
/// Times are elapsed milliseconds, because the clocks of two nodes never agree.
package struct PeerPresence: PeerPayload {
    package static var kind: UInt8 { 7 }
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

    /// The presence of one user.
    package struct User: Hashable, Sendable {
        package var userID: UserID
        /// The presence according to the user's devices on the sending node.
        package var presence: Presence
        /// The presence that the receiver had reported before it lost its state.
        package var recalled = Presence.offline
        /// The time since the user's last activity, or `nil` if unknown.
        package var activeAgo: UInt64?
        package var status: Status?
        package var published: Published?
        /// The device that has just set its presence on the sending node. Messages contain it only
        /// without `published`.
        package var setBy: DeviceID?

        package init(_ userID: UserID, _ presence: Presence) {
            self.userID = userID
            self.presence = presence
        }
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

    package var from: NodeID
    /// An ID that the sender chooses at boot. A new ID invalidates its earlier messages.
    package var bootID: UInt32
    package var part: Part
    package var number: UInt64
    /// The age of the sender's oldest knowledge.
    package var knownFor: UInt64
    /// The nodes from which the sender requests the full state.
    package var wants: [NodeID] = []
    package var users: [User] = []

    package init(from: NodeID, bootID: UInt32, _ part: Part, number: UInt64, knownFor: UInt64) {
        self.from = from
        self.bootID = bootID
        self.part = part
        self.number = number
        self.knownFor = knownFor
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(from.raw)
        writer.u32(bootID)
        writer.u8(part.rawValue)
        writer.varint(number)
        writer.varint(knownFor)
        writer.varint(wants.count)
        for node in wants { writer.u32(node.raw) }
        writer.varint(users.count)
        for user in users { user.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        from = NodeID(try reader.u32())
        bootID = try reader.u32()
        guard let part = Part(rawValue: try reader.u8()) else {
            throw .invalid("unknown presence message type")
        }
        self.part = part
        number = try reader.varint()
        knownFor = try reader.varint()
        wants = try reader.list(limit: Self.nodesMax) { reader throws(DecodeError) in
            NodeID(try reader.u32())
        }
        users = try reader.list(limit: Self.usersMax) { reader throws(DecodeError) in
            try User(from: &reader)
        }
    }
}

extension PeerPresence.User {
    /// The current, recalled and published presence occupy two bits each.
    private static let hasStatus: UInt8 = 1 << 6
    private static let hasPublished: UInt8 = 1 << 7
    /// Without `hasPublished`, the bits of the published presence are free.
    private static let hasSetBy: UInt8 = 1 << 4

    fileprivate func encode(into writer: inout ByteWriter) {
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

    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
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
