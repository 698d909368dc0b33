import Encryption
import MatrixModel
package import Primitives

extension QueueToDevice {
    /// The size limit of one command. A larger message could hold up its queue on a slow link.
    package static let bytesMax = 1 << 20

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
