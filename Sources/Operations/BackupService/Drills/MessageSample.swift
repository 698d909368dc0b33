import BackupFormat
import Encryption
import Homeserver
import MatrixModel
import MultiRaft
package import NodeStorage
import Partitions
package import Projections
import Queries

/// A sample of messages from all rooms, which are decrypted to verify that the keys match the rows.
package struct MessageSample {
    private struct Message {
        var event: StoredEvent
        var roomID: RoomID
    }

    private static let countMax = 64
    /// The number of events that are considered at each end of a room's timeline.
    private static let eventsPerEnd = 100

    private var messages: [Message] = []
    private var seen = 0
    /// The sampling interval, which doubles as needed so that the sample spans all rooms.
    private var distance = 1

    package init() {}

    /// Samples the oldest and the newest events of each room in a partition.
    package mutating func take(from rows: StateReader) throws {
        for (roomID, room) in try rows.named(rows.keys.rooms, as: RoomID.self) {
            var positions: Set<UInt64> = []
            for isReverse in [false, true] {
                let limit = positions.count + Self.eventsPerEnd
                try rows.rows(rows.keys.timeline(room.number), reverse: isReverse) { key, row in
                    guard let position = key.u64(), positions.insert(position).inserted
                    else { return false }
                    take(Message(event: row.event, roomID: roomID))
                    return positions.count < limit
                }
            }
        }
    }

    private mutating func take(_ message: Message) {
        guard !message.event.senderSealed.isEmpty else { return }
        seen += 1
        guard seen.isMultiple(of: distance) else { return }
        messages.append(message)
        guard messages.count == Self.countMax * 2 else { return }
        messages = messages.enumerated().filter { !$0.offset.isMultiple(of: 2) }.map(\.element)
        distance *= 2
    }

    /// Returns the number of messages that can be decrypted. Messages whose keys were destroyed are
    /// expected to be unreadable. Throws if a decryption fails, or if keys are lost and no message
    /// is readable.
    package func open(with node: RocksNode) throws -> Int {
        let count = try openAll(with: node)
        guard count > 0 || !messages.contains(where: { isKeyLost($0, node) }) else {
            throw ArchiveError.corrupt(
                "none of the \(messages.count) sampled messages can be decrypted, "
                    + "because their keys are missing"
            )
        }
        return count
    }

    /// Returns whether a key of the message is lost, as opposed to deliberately destroyed.
    private func isKeyLost(_ message: Message, _ node: RocksNode) -> Bool {
        guard let header = try? SealedHeader(of: message.event.senderSealed[...]) else {
            return false
        }
        return [header.roomKey, header.userKey, header.generation].contains { key in
            if case .lost = node.key(key.raw) { true } else { false }
        }
    }

    private func openAll(with node: RocksNode) throws -> Int {
        let opener = EventDecryptor { node.key($0) }
        return try messages.count { try opener.canDecrypt($0.event, in: $0.roomID) }
    }
}
