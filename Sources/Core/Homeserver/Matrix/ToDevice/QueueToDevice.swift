import Encryption
import MatrixModel
package import Primitives

/// A command that puts to-device messages for a user of another region into the outbox of the
/// sender's partition, so that the sender does not depend on the link between the regions.
///
/// Accounts never move, so all messages from one user to another take the same path and stay in
/// order. For the same reason, a retry always finds the stored result of its first attempt.
package struct QueueToDevice: CommandPayload {
    /// The size limit of one command. A larger message could hold up its queue on a slow link.
    package static let bytesMax = 1 << 20

    package var send: SendToDevice
    /// The partition of the recipient's account.
    package var partition: PartitionID
    /// The ID of the recipient's user key.
    package var keyID: UInt64

    package init(_ send: SendToDevice, for partition: PartitionID, keyID: UInt64) {
        self.send = send
        self.partition = partition
        self.keyID = keyID
    }

    package static var kind: UInt8 { 208 }

    package func encode(into writer: inout ByteWriter) {
        send.encode(into: &writer)
        writer.u16(partition.raw)
        writer.varint(keyID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        send = try SendToDevice(from: &reader)
        partition = PartitionID(try reader.u16())
        keyID = try reader.varint()
    }

    package var bytesRecorded: Int { send.bytesRecorded }
    package var scopes: [ByteString] { [] }
    package var account: ByteString? { send.account }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard bytesRecorded <= Self.bytesMax else {
            return .rejected(
                .tooLarge(
                    "The to-device messages for one user of another region must not be larger "
                        + "than \(Self.bytesMax) bytes. Send them in several requests."
                )
            )
        }
        guard !decider.isToDeviceQuotaExhausted else { return .rejected(Self.quotaExhausted) }
        let key: UserKey
        switch decider.userKey(keyID) {
        case .found(let found): key = found
        case .absent: return .parked
        case .destroyed, .lost: return .repeated(.done, after: .zero)
        }
        var encrypted = send
        for (index, message) in send.messages.enumerated() {
            encrypted.messages[index].content =
                decider.encrypt(message.content, .toDevice(send.target, send.type), key)
        }
        return .append([ToDeviceForwarded(encrypted: encrypted).queued(for: partition)], .done)
    }

    private static let quotaExhausted = MatrixError(
        .unknown,
        "Too many of your to-device messages are waiting for another region. Try again later.",
        status: 503,
        fields: [JSONValue.Member("retry_after_ms", 10_000)]
    )
}
