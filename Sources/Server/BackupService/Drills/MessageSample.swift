import Backups
import Encryption
package import Homeserver
import MultiRaft
package import NodeRuntime
import Partitions
import Reading

/// Messages from all over a log, opened to see that keys and records belong together.
package struct MessageSample {
    private static let countMax = 64

    private var messages: [EventAppended] = []
    private var seen = 0
    /// Every so many are taken, so that they come from the whole of the log.
    private var distance = 1

    package init() {}

    package mutating func take(_ facts: [Fact]) {
        for case .eventAppended(let message) in facts where !message.event.senderSealed.isEmpty {
            seen += 1
            guard seen.isMultiple(of: distance) else { continue }
            messages.append(message)
            guard messages.count == Self.countMax * 2 else { continue }
            messages = messages.enumerated().filter { !$0.offset.isMultiple(of: 2) }.map(\.element)
            distance *= 2
        }
    }

    /// How many can be read. Those whose keys were destroyed cannot, and should not. Throws where one does not open, or
    /// none does.
    package func open(with node: RocksNode) throws -> Int {
        let count = try openAll(with: node)
        guard count > 0 || !messages.contains(where: { isKeyLost($0, node) }) else {
            throw ArchiveError.damaged(
                "none of the \(messages.count) sampled messages can be decrypted, "
                    + "because their keys are missing"
            )
        }
        return count
    }

    /// Not destroyed: nobody has it.
    private func isKeyLost(_ message: EventAppended, _ node: RocksNode) -> Bool {
        guard let header = try? SealedHeader(of: message.event.senderSealed[...]) else {
            return false
        }
        return [header.roomKey, header.userKey].contains { key in
            if case .lost = node.key(key.raw) { true } else { false }
        }
    }

    private func openAll(with node: RocksNode) throws -> Int {
        let opener = EventOpener { node.key($0) }
        return try messages.count { try opener.opens($0.event, in: $0.roomID) }
    }
}
