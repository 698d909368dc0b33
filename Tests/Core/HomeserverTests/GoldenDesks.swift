import Homeserver
import MatrixModel
import Primitives
import TestLiterals

private let time: WallTime = 1_700_000_000_000
private let office = IPNetwork([10, 1, 0, 0], prefixBits: 16)!
private let far = IPNetwork(
    [0x20, 1, 0x0D, 0xB8] + [UInt8](repeating: 0, count: 12),
    prefixBits: 32
)!
private let scope = ListScope(role: .support, listener: .admin)
private let origin = Origin(.owner, from: IPNetwork(address: IPAddress(number: 0xFFFF_0A01_0203)))
private let login = ExpiringName([9, 8], until: time)

/// Rows that stand whole in facts and commands.
enum GoldenDesks {
    static let list = AccessList(scope, allowed: Networks([office]), denied: Networks([far]))
    static let listHex = "06020101040a01000010011020010db800000000000000000000000020"
    static let trial = ListTrial(AccessList(ListScope()), by: .owner, endsAt: time)
    static let trialHex = "000000000180d095ffbc31"
    static let approval = DeskApproval(userID: "@a:t", passwordVersion: 3, expiresAt: time)
    static let approvalHex = "0440613a740380d095ffbc31"

    static let facts = [
        GoldenFact(fact: .accessListSet(AccessListSet(list)), hex: "9601\(listHex)"),
        GoldenFact(fact: .listTrialSet(ListTrialSet(trial)), hex: "9701\(trialHex)"),
        GoldenFact(
            fact: .deskCodeSet(DeskCodeSet("AB", approval)),
            hex: "980102414201\(approvalHex)"
        ),
        GoldenFact(fact: .deskCodeSet(DeskCodeSet("AB", nil)), hex: "980102414200"),
        GoldenFact(
            fact: .deskLoginsSet(DeskLoginsSet(userID: "@a:t", logins: [login])),
            hex: "99010440613a740102090880d095ffbc31"
        ),
    ]

    static let commands = [
        GoldenCommand(
            action: .changeList(ChangeList(scope, .deny, Networks([office]), by: origin)),
            hex: "960106020201040a010000100101040a01020320"
        ),
        GoldenCommand(action: .confirmList(ConfirmList(by: origin)), hex: "970101040a01020320"),
        GoldenCommand(
            action: .approveDeskCode(ApproveDeskCode("AB", approval)),
            hex: "9801024142\(approvalHex)"
        ),
        GoldenCommand(
            action: .openDeskLogin(OpenDeskLogin("AB", approval, login: login)),
            hex: "9901024142\(approvalHex)02090880d095ffbc31"
        ),
        GoldenCommand(
            action: .closeDeskLogin(CloseDeskLogin(userID: "@a:t", tokenMAC: [9, 8])),
            hex: "9a010440613a74020908"
        ),
    ]
}

extension BackupDrill {
    static var golden: BackupDrill {
        BackupDrill(
            beganAt: 1,
            milliseconds: 2,
            moment: 3,
            records: 4,
            rows: 5,
            messages: 6,
            partitions: 7,
            left: 8,
            trouble: "x"
        )
    }
}
