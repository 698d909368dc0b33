import Homeserver
import MatrixModel
import Primitives
import TestLiterals

/// The golden bytes of the facts and repairs of a reconciliation.
enum GoldenReconciliation {
    private static let user = "0440613a74"
    private static let room = "0421723a74"
    private static let end = DeliveryPosition(partition: PartitionID(3), position: .init(9))

    static let facts = [
        GoldenFact(fact: .partitionReconciled(.init(recovery: 300)), hex: "db01ac02"),
        GoldenFact(
            fact: .sessionsEnded(
                .init(userID: "@a:t", deviceIDs: ["D"], passwordVersion: 5, at: 7)
            ),
            hex: "e201\(user)0101440507"
        ),
    ]

    private static let repairs: [(Reconcile.Repair, String)] = [
        (.rewindPushers("@a:t", to: end), "01\(user)000309"),
        (.rewindDelivery("@a:t", to: end, start: .init(4)), "02\(user)00030904"),
        (.signOut("@a:t", locks: .byLDAP), "03\(user)02"),
        (.deactivate(.init(userID: "@a:t", erase: true)), "04\(user)01"),
        (.retire("@a:t", keyID: 6), "05\(user)06"),
        (.exclude("@a:t", from: "!r:t", isBan: true, replacing: nil), "06\(user)\(room)0100"),
        (.resendMembership("@a:t", in: "!r:t"), "07\(user)\(room)"),
        (.leaveLostRoom("@a:t", "!r:t"), "08\(user)\(room)"),
        (.removeAlias("#a:t", of: "!r:t"), "090423613a74\(room)"),
        (.placeHold("!r:t"), "0a\(room)"),
        (.announce([.init(userID: "@a:t", roomID: "!r:t")]), "0b01\(user)\(room)"),
        (.finish, "0c"),
    ]

    static let commands = repairs.map {
        GoldenCommand(action: .reconcile(Reconcile(recovery: 2, $0)), hex: "db0102" + $1)
    }
}
