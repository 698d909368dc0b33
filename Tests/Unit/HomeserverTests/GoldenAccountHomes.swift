import Homeserver
import MatrixModel
import Primitives
import TestLiterals

/// The golden bytes of the facts and the command of the account directory.
enum GoldenAccountHomes {
    private static let home = AccountHome(of: "@n:t", in: PartitionID(37))
    private static let ban = MembershipChanged(
        userID: "@n:t",
        roomID: "!r:t",
        membership: "ban",
        eventID: "$e",
        sender: "@a:t",
        roomPartition: 3,
        position: 1_024,
        strippedState: [],
        isDirect: false
    )

    static let facts = [
        GoldenFact(fact: .accountHome(home), hex: "d501" + "04406e3a74" + "0025"),
        GoldenFact(
            fact: .membershipForwarded(MembershipForwarded(ban, at: 7)),
            hex: "dc0107" + "04406e3a74" + "0421723a74" + "0362616e" + "022465" + "0440613a74"
                + "000300000000000004000000"
        ),
    ]

    static let commands = [
        GoldenCommand(action: .assignAccountHome(.init(home)), hex: "d501" + "04406e3a740025")
    ]
}
