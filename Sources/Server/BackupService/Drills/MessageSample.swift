import Backups
import Encryption
package import Homeserver
import MultiRaft
package import NodeRuntime
import Partitions
import Queries

/// A sample of messages from the whole log, which are decrypted to verify that the keys match the
/// entries.
package struct MessageSample {
    private static let countMax = 64

    private var messages: [EventAppended] = []
    private var seen = 0
    /// The sampling interval, which doubles as needed so that the sample spans the whole log.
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
    private func isKeyLost(_ message: EventAppended, _ node: RocksNode) -> Bool {
        guard let header = try? SealedHeader(of: message.event.senderSealed[...]) else {
            return false
        }
        return [header.roomKey, header.userKey].contains { key in
            if case .lost = node.key(key.raw) { true } else { false }
        }
    }

    private func openAll(with node: RocksNode) throws -> Int {
        let opener = EventDecryptor { node.key($0) }
        return try messages.count { try opener.canDecrypt($0.event, in: $0.roomID) }
    }
}
