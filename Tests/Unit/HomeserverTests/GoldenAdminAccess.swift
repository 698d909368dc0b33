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
private let scope = IPRuleScope(role: .support, listener: .admin)
private let origin = Origin(.owner, from: IPNetwork(address: IPAddress(number: 0xFFFF_0A01_0203)))
private let login = ExpiringName([9, 8], until: time)

/// Golden values for policies, IP rules and remote CLI logins, whose rows are embedded whole in
/// facts and commands.
enum GoldenAdminAccess {
    static let list = IPRuleSet(scope, allowed: Networks([office]), denied: Networks([far]))
    static let listHex = "06020101040a01000010011020010db800000000000000000000000020"
    static let pendingChange = PendingRuleChange(IPRuleSet(IPRuleScope()), by: .owner, endsAt: time)
    static let pendingChangeHex = "000000000180d095ffbc31"
    static let policy = PolicyRow("a", isSecurity: true, values: ["b", ""])
    static let policyHex = "01610102016200"
    static let approval = DeviceCodeApproval(userID: "@a:t", passwordVersion: 3, expiresAt: time)
    static let approvalHex = "0440613a740380d095ffbc31"

    static let facts = [
        GoldenFact(fact: .policySet(PolicySet(policy)), hex: "8e01\(policyHex)"),
        GoldenFact(fact: .ipRulesChanged(IPRulesChanged(list)), hex: "9601\(listHex)"),
        GoldenFact(
            fact: .pendingRuleChangeSet(PendingRuleChangeSet(pendingChange)),
            hex: "9701\(pendingChangeHex)"
        ),
        GoldenFact(
            fact: .deviceCodeSet(DeviceCodeSet("AB", approval)),
            hex: "980102414201\(approvalHex)"
        ),
        GoldenFact(fact: .deviceCodeSet(DeviceCodeSet("AB", nil)), hex: "980102414200"),
        GoldenFact(
            fact: .cliLoginsSet(CLILoginsSet(userID: "@a:t", logins: [login])),
            hex: "99010440613a740102090880d095ffbc31"
        ),
    ]

    static let commands = [
        GoldenCommand(
            action: .setPolicy(SetPolicy(policy, replacing: policy)),
            hex: "8e01\(policyHex)01\(policyHex)"
        ),
        GoldenCommand(
            action: .changeIPRules(ChangeIPRules(scope, .deny, Networks([office]), by: origin)),
            hex: "960106020201040a010000100101040a01020320"
        ),
        GoldenCommand(
            action: .confirmIPRules(ConfirmIPRules(by: origin)),
            hex: "970101040a01020320"
        ),
        GoldenCommand(
            action: .approveDeviceCode(ApproveDeviceCode("AB", approval)),
            hex: "9801024142\(approvalHex)"
        ),
        GoldenCommand(
            action: .openCLILogin(OpenCLILogin("AB", approval, login: login)),
            hex: "9901024142\(approvalHex)02090880d095ffbc31"
        ),
        GoldenCommand(
            action: .closeCLILogin(CloseCLILogin(userID: "@a:t", tokenMAC: [9, 8])),
            hex: "9a010440613a74020908"
        ),
    ]
}

extension BackupDrill {
    static var golden: BackupDrill {
        BackupDrill(
            beganAt: 1,
            milliseconds: 2,
            restorePoint: 3,
            entries: 4,
            rows: 5,
            messages: 6,
            partitions: 7,
            firstSkippedPartition: 8,
            errorMessage: "x"
        )
    }
}
