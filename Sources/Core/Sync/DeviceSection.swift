package import MatrixModel
package import Primitives

/// What a sync tells one device, whatever rooms its user is in.
package struct DeviceSection: Sendable {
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
    /// Users whose devices are others than before, or whom there is a reason to encrypt for now.
    package var changed: [UserID] = []
    /// Users who share no room with this one any more.
    package var left: [UserID] = []
    /// One-time keys that are left, by algorithm.
    package var oneTimeKeys: [ByteString: UInt64] = [:]
    package var unusedFallbacks: [ByteString] = []

    package init() {}

    /// Nothing that a client waits for. Counts alone do not end a long poll.
    package var isEmpty: Bool { messages.isEmpty && changed.isEmpty && left.isEmpty }

    /// What is told in any case.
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

    /// Whose keys to look at again, and how many of the device's own are left.
    func writeKeys(into writer: inout JSONWriter) {
        if !changed.isEmpty || !left.isEmpty {
            writer.key("device_lists")
            writeLists(into: &writer)
        }
        // Clients upload more by them: left out, some would never, and others always.
        writer.key("device_one_time_keys_count")
        writeCounts(into: &writer)
        writer.key("device_unused_fallback_key_types")
        writer.array { writer in for type in unusedFallbacks { writer.string(type) } }
    }

    /// `{changed, left}`, sorted.
    package func writeLists(into writer: inout JSONWriter) {
        writer.object { writer in
            writer.key("changed")
            writer.array { writer in for user in changed.sorted() { writer.string(user) } }
            writer.key("left")
            writer.array { writer in for user in left.sorted() { writer.string(user) } }
        }
    }

    /// By algorithm; the one that clients ask for is always there.
    package func writeCounts(into writer: inout JSONWriter) {
        writer.object { writer in
            for (algorithm, count) in oneTimeKeys.sorted(by: { $0.key < $1.key })
            where algorithm != Self.usual {
                writer.key(algorithm)
                writer.int(Int64(clamping: count))
            }
            writer.key(Self.usual)
            writer.int(Int64(clamping: oneTimeKeys[Self.usual] ?? 0))
        }
    }

    private static let usual: ByteString = "signed_curve25519"
}
