import Homeserver
import MatrixModel
import Primitives
import TestLiterals

/// The golden bytes of the delivery cursor, its fact and its command, and of backdated events.
enum GoldenDelivery {
    static var cursor: DeliveryCursor {
        var cursor = DeliveryCursor()
        (cursor.revision, cursor.timeline, cursor.transactionID) = (300, 2, "0-7")
        cursor.positions = [
            DeliveryPosition(partition: PartitionID(3), position: StreamPosition(9))
        ]
        cursor.pending = [.init(roomID: "!r:t", position: StreamPosition(8))]
        (cursor.failure, cursor.missedAt) = (.init(since: 5, reason: "x"), 6)
        return cursor
    }
    static let cursorHex =
        "ac0202" + "01000309" + "03302d37" + "010421723a7408" + "01050178" + "0106"
    private static let hex = "a301" + "0440613a74" + cursorHex

    static let facts = [
        GoldenFact(
            fact: .deliveryCursorSet(DeliveryCursorSet(userID: "@a:t", row: cursor)),
            hex: hex
        )
    ]

    static let commands = [
        GoldenCommand(
            action: .sendBackdatedEvent(
                SendBackdatedEvent(GoldenDelayedEvents.event.send, at: 300)
            ),
            hex: "ad01" + "01" + "0421723a740440613a74ac020000" + "017401016b027b7d000000"
                + "000000" + "ac02"
        ),
        GoldenCommand(
            action: .advanceDeliveryCursor(AdvanceDeliveryCursor(userID: "@a:t", cursor: cursor)),
            hex: hex
        ),
    ]
}
