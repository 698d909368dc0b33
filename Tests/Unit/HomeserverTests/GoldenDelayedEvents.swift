import Homeserver
import MatrixModel
import Primitives
import TestLiterals

/// The golden bytes of the facts, commands and row of delayed events.
enum GoldenDelayedEvents {
    private static let id = DelayedEventID(userID: "@a:t", number: 258)
    private static let idHex = "0440613a74" + "0000000000000102"

    static let row = DelayedEventRow(
        roomID: "!r:t",
        timing: DelayTiming(delayMilliseconds: 300, runningSince: 1_700_000_000_000),
        ciphertext: [1, 2]
    )
    static let rowHex = "0421723a74" + "ac02" + "80d095ffbc31" + "020102"

    static let event = DelayedEvent(
        SendEvent(
            roomID: "!r:t",
            sender: "@a:t",
            senderKeyID: 300,
            draft: EventIntent(type: "t", stateKey: "k", content: Array("{}".utf8))
        ),
        replaces: "$e"
    )
    static let eventHex =
        "01" + "0421723a740440613a74ac020000" + "017401016b027b7d000000" + "000000" + "01022465"

    static let facts = [
        GoldenFact(
            fact: .delayedEventScheduled(DelayedEventScheduled(id, row)),
            hex: "8201" + idHex + rowHex
        ),
        GoldenFact(
            fact: .delayedEventRestarted(DelayedEventRestarted(id, at: 300)),
            hex: "8301" + idHex + "ac02"
        ),
        GoldenFact(fact: .delayedEventRemoved(DelayedEventRemoved(id)), hex: "8401" + idHex),
        GoldenFact(
            fact: .delayedEventDue(DelayedEventDue(id, roomID: "!r:t", ciphertext: [1, 2])),
            hex: "8501" + idHex + "0421723a74020102"
        ),
    ]

    static let commands = [
        GoldenCommand(
            action: .scheduleDelayedEvent(
                ScheduleDelayedEvent(event, roomKeyID: 7, delayMilliseconds: 300)
            ),
            hex: "8201" + eventHex + "07ac02"
        ),
        GoldenCommand(action: .restartDelayedEvent(RestartDelayedEvent(id)), hex: "8301" + idHex),
        GoldenCommand(
            action: .finishDelayedEvent(FinishDelayedEvent(id, sends: true)),
            hex: "8401" + idHex + "01"
        ),
        GoldenCommand(action: .fireDelayedEvent(FireDelayedEvent(id)), hex: "8501" + idHex),
        GoldenCommand(action: .checkDelayedEvent(CheckDelayedEvent(event)), hex: "8601" + eventHex),
    ]
}
