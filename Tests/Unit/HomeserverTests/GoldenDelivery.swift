import Homeserver
import MatrixModel
import Primitives
import TestLiterals

/// The golden bytes of the delivery cursor, its fact and its command, and of backdated events.
enum GoldenDelivery {
    static var cursor: DeliveryCursor {
        var cursor = DeliveryCursor()
        (cursor.revision, cursor.timeline, cursor.setAside, cursor.resendEnd) = (300, 2, 1..<4, 3)
        cursor.positions = [
            DeliveryPosition(partition: PartitionID(3), position: StreamPosition(9))
        ]
        cursor.roomPositions = [.init(roomID: "!r:t", position: StreamPosition(7))]
        cursor.pending = [.init(id: "0-7", events: [setAside.location], failure: setAside.failure)]
        (cursor.failure, cursor.missedAt) = (.init(since: 5, reason: "x"), 6)
        return cursor
    }
    static let cursorHex =
        "ac0202" + "01000309" + "010421723a7407" + "0103302d37010421723a740801040179" + "01050178"
        + "010403" + "0106"
    static let setAside = SetAsideEvent(
        .init(roomID: "!r:t", position: StreamPosition(8)),
        timeline: 2,
        failure: .init(since: 4, reason: "y")
    )
    static let setAsideHex = "0421723a7408" + "02" + "040179"
    private static let hex = "a3010440613a74\(cursorHex)01\(setAsideHex)00"

    static let facts = [
        GoldenFact(
            fact: .deliveryCursorSet(
                DeliveryCursorSet(userID: "@a:t", row: cursor, setAside: [setAside])
            ),
            hex: hex
        )
    ]

    static let commands = [
        GoldenCommand(
            action: .repairDelivery(RepairDelivery(userID: "@a:t", step: .resend)),
            hex: "b501" + "0440613a74" + "01"
        ),
        GoldenCommand(
            action: .admitMember(AdmitMember(GoldenDelayedEvents.event.send, on: .groupOf("!s:t"))),
            hex: "cd01" + "01" + "0421723a740440613a74ac020000" + "017401016b027b7d000000"
                + "000000" + "020421733a74"
        ),
        GoldenCommand(
            action: .sendBackdatedEvent(
                SendBackdatedEvent(GoldenDelayedEvents.event.send, at: 300)
            ),
            hex: "ad01" + "01" + "0421723a740440613a74ac020000" + "017401016b027b7d000000"
                + "000000" + "ac02"
        ),
        GoldenCommand(
            action: .advanceDeliveryCursor(
                AdvanceDeliveryCursor(userID: "@a:t", cursor: cursor, setAside: [setAside])
            ),
            hex: hex
        ),
    ]
}
