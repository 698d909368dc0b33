package import MatrixModel
package import Primitives

/// The device-specific part of a sync response: to-device messages, device list changes and key
/// counts.
package struct DeviceSection: Sendable {
    /// A to-device message.
    package struct Message: Hashable, Sendable {
        package var sender: UserID
        package var type: ByteString
        /// A JSON object.
        package var content: [UInt8]
        package init(sender: UserID, type: ByteString, content: [UInt8]) {
            self.sender = sender
            self.type = type
            self.content = content
        }
    }

    package var messages: [Message] = []
    /// Users whose devices changed, or for whom the client now needs to encrypt.
    package var changed: [UserID] = []
    /// Users who no longer share a room with this user.
    package var left: [UserID] = []
    /// The number of unclaimed one-time keys for each algorithm.
    package var oneTimeKeys: [ByteString: UInt64] = [:]
    package var unusedFallbacks: [ByteString] = []

    package init() {}

    /// Whether the section has no updates. Key counts alone do not end a long poll.
    package var isEmpty: Bool { messages.isEmpty && changed.isEmpty && left.isEmpty }

    /// A copy with only the key counts and fallback key types, which every response includes.
    package var counts: DeviceSection {
        var counts = DeviceSection()
        counts.oneTimeKeys = oneTimeKeys
        counts.unusedFallbacks = unusedFallbacks
        return counts
    }

    func write(into writer: inout JSONWriter) {
        if !messages.isEmpty {
            writer.key("to_device")
            writer.object { writer in
                writer.key("events")
                Self.write(messages, into: &writer)
            }
        }
        writeKeys(into: &writer)
    }

    static func write(_ messages: [Message], into writer: inout JSONWriter) {
        writer.array { writer in
            for message in messages {
                writer.object { writer in
                    writer.member("content", raw: message.content)
                    writer.member("sender", message.sender)
                    writer.member("type", message.type)
                }
            }
        }
    }

    /// Writes the device list changes, the one-time key counts and the unused fallback key types.
    func writeKeys(into writer: inout JSONWriter) {
        if !changed.isEmpty || !left.isEmpty {
            writer.key("device_lists")
            writeLists(into: &writer)
        }
        // Always send the counts, because clients use them to decide when to upload keys. Without
        // them, some clients would never upload and others always would.
        writer.key("device_one_time_keys_count")
        writeCounts(into: &writer)
        writer.key("device_unused_fallback_key_types")
        writer.array { writer in for type in unusedFallbacks { writer.string(type) } }
    }

    /// Writes `{changed, left}` with sorted user IDs.
    package func writeLists(into writer: inout JSONWriter) {
        writer.object { writer in
            writer.key("changed")
            writer.array { writer in for user in changed.sorted() { writer.string(user) } }
            writer.key("left")
            writer.array { writer in for user in left.sorted() { writer.string(user) } }
        }
    }

    /// Writes the one-time key counts by algorithm. `signed_curve25519`, which clients expect, is
    /// always present.
    package func writeCounts(into writer: inout JSONWriter) {
        writer.object { writer in
            for (algorithm, count) in oneTimeKeys.sorted(by: { $0.key < $1.key })
            where algorithm != Self.defaultAlgorithm {
                writer.key(algorithm)
                writer.int(Int64(clamping: count))
            }
            writer.key(Self.defaultAlgorithm)
            writer.int(Int64(clamping: oneTimeKeys[Self.defaultAlgorithm] ?? 0))
        }
    }

    private static let defaultAlgorithm: ByteString = "signed_curve25519"
}
