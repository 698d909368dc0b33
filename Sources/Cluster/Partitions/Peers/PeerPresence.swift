package import MatrixModel
package import Primitives

/// What a node knows of who is there. It is in the nodes' memory only, and nothing is promised of it: who misses a
/// letter notices by its number, and asks for everything. A node that says nothing any more has nobody.
///
/// Times are milliseconds that have passed, for no two clocks agree.
package struct PeerPresence: PeerPayload {
    package static var kind: UInt8 { 7 }
    /// More people go into several letters.
    package static let peopleMax = 1_000
    package static let nodesMax = 64

    package enum Part: UInt8, Sendable {
        /// What changed, for all nodes. Its numbers have no gaps.
        case news = 1
        /// Of everything that the sender knows, for who asked. Numbered from 1.
        case some = 2
        case last = 3
    }

    package struct Person: Hashable, Sendable {
        package var userID: UserID
        /// By their devices at the sender.
        package var presence: Presence
        /// By what the receiver said before it forgot everything.
        package var recalled = Presence.offline
        /// Since they last did something; nil for not known.
        package var activeAgo: UInt64?
        package var status: Status?
        package var told: Told?

        package init(_ userID: UserID, _ presence: Presence) {
            self.userID = userID
            self.presence = presence
        }
    }

    /// What they say of themselves, and since when; the latest one counts.
    package struct Status: Hashable, Sendable {
        package var text: String
        package var ago: UInt64
        package init(_ text: String, ago: UInt64) {
            self.text = text
            self.ago = ago
        }
    }

    /// What people who share a room with them were last told, and when.
    package struct Told: Hashable, Sendable {
        package var presence: Presence
        package var ago: UInt64
        package init(_ presence: Presence, ago: UInt64) {
            self.presence = presence
            self.ago = ago
        }
    }

    package var from: NodeID
    /// Drawn at its start: what it said before is void.
    package var life: UInt32
    package var part: Part
    package var number: UInt64
    /// How far back the sender's knowledge goes.
    package var knownFor: UInt64
    /// Nodes that are to tell it everything.
    package var wants: [NodeID] = []
    package var people: [Person] = []

    package init(from: NodeID, life: UInt32, _ part: Part, number: UInt64, knownFor: UInt64) {
        self.from = from
        self.life = life
        self.part = part
        self.number = number
        self.knownFor = knownFor
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(from.raw)
        writer.u32(life)
        writer.u8(part.rawValue)
        writer.varint(number)
        writer.varint(knownFor)
        writer.varint(wants.count)
        for node in wants { writer.u32(node.raw) }
        writer.varint(people.count)
        for person in people { person.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        from = NodeID(try reader.u32())
        life = try reader.u32()
        guard let part = Part(rawValue: try reader.u8()) else {
            throw .invalid("unknown presence message type")
        }
        self.part = part
        number = try reader.varint()
        knownFor = try reader.varint()
        wants = try reader.list(limit: Self.nodesMax) { reader throws(DecodeError) in
            NodeID(try reader.u32())
        }
        people = try reader.list(limit: Self.peopleMax) { reader throws(DecodeError) in
            try Person(from: &reader)
        }
    }
}

extension PeerPresence.Person {
    /// Presence, what is recalled, and what was told take two bits each.
    private static let hasStatus: UInt8 = 1 << 6
    private static let hasTold: UInt8 = 1 << 7

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        var flags = presence.rawValue | recalled.rawValue << 2
        if status != nil { flags |= Self.hasStatus }
        if let told { flags |= Self.hasTold | told.presence.rawValue << 4 }
        writer.u8(flags)
        writer.varint(activeAgo.map { $0 &+ 1 } ?? 0)
        if let status {
            writer.varint(status.ago)
            writer.string(status.text)
        }
        if let told { writer.varint(told.ago) }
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
        guard flags & Self.hasTold != 0 else { return }
        told = PeerPresence.Told(try presence(4), ago: try reader.varint())
    }
}
