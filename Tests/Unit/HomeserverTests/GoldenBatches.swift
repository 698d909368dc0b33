import Homeserver
import MatrixModel
import Primitives
import TestLiterals

/// Golden values for the commands and outbox messages that share a log entry.
enum GoldenBatches {
    private static let claim = ClaimKeys(
        userID: "@a:t",
        requests: [.init(deviceID: "D", algorithm: "a")]
    )
    private static let send = SendToDevice(
        sender: "@a:t",
        target: "@b:t",
        type: "t",
        messages: [.init(deviceID: "D", content: [7])]
    )
    private static let acknowledgement = AcknowledgeToDevice(
        userID: "@a:t",
        positions: [ToDevicePosition(deviceID: "D", position: StreamPosition(5))]
    )
    private static let items: [CommandBatch.Item] = [
        .init(id: CommandID(high: 1, low: 2), resultLifetime: 300, action: .claimKeys(claim)),
        .init(id: CommandID(high: 1, low: 3), resultLifetime: 1, action: .sendToDevice(send)),
        .init(
            id: CommandID(high: 1, low: 4),
            resultLifetime: 0,
            action: .acknowledgeToDevice(acknowledgement)
        ),
    ]

    static let command = GoldenCommand(
        action: .commandBatch(CommandBatch(items: items)),
        hex: [
            "9b01", "03",
            "00000000000000010000000000000002", "ac02", "0103", "0440613a74", "0101440161", "0000",
            "00000000000000010000000000000003", "01", "0201", "0440613a74", "0440623a74", "0174",
            "0101440107",
            "00000000000000010000000000000004", "00", "0301", "0440613a74",
            "0101440000000000000005",
        ].joined()
    )

    private static let profile = ProfileUpdateRequested(
        userID: "@a:t",
        roomID: "!r:t",
        encryptedProfile: [14],
        userKeyID: 300
    )
    private static let join = MembershipChanged(
        userID: "@a:t",
        roomID: "!r:t",
        membership: "join",
        eventID: "$e",
        sender: "@a:t",
        roomPartition: 3,
        position: 1_024,
        strippedState: [],
        isDirect: false
    )

    static let fact = GoldenFact(
        fact: .messageBundle(
            MessageBundle(messages: [
                .deviceListChanged(DeviceListChanged(userID: "@a:t", roomID: "!r:t")),
                .profileUpdateRequested(profile), .membershipChanged(join),
            ])
        ),
        hex: [
            "9b01", "03",
            "0101", "0440613a74", "0421723a74",
            "0201", "0440613a74", "0421723a74", "010e", "ac02",
            "0301", "0440613a74", "0421723a74", "046a6f696e", "022465", "0440613a74", "0003",
            "0000000000000400", "00", "00",
        ].joined()
    )
}
