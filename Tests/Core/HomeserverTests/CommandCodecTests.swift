import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests the golden bytes of commands and the rejection of malformed encodings.
@Suite("Command encoding")
struct CommandCodecTests {
    /// The bytes that precede the kind: the version, the command ID and the lifetime.
    private static let head = "01" + "0000000000000001" + "0000000000000002" + "80b89929"

    private func command(_ action: Command.Action) -> Command {
        Command(
            id: CommandID(high: 1, low: 2),
            resultLifetime: Command.clientLifetime,
            action: action
        )
    }

    @Test("A command encodes to and decodes from its golden bytes", arguments: GoldenCommand.all)
    func roundTrip(golden: GoldenCommand) throws {
        let command = command(golden.action)
        #expect(hexadecimal(command.encoded) == Self.head + golden.hex)
        #expect(try Command(bytes(Self.head + golden.hex)[...]) == command)
    }

    /// The switch has no default, so a new kind causes a compile error here as a reminder to add
    /// golden bytes.
    private func name(_ action: Command.Action) -> String {
        switch action {
        case .createRoom: "createRoom"
        case .upgradeRoom: "upgradeRoom"
        case .sendEvent: "sendEvent"
        case .sendBackdatedEvent: "sendBackdatedEvent"
        case .publishRoom: "publishRoom"
        case .reportContent: "reportContent"
        case .closeReport: "closeReport"
        case .recordDetection: "recordDetection"
        case .dismissDetection: "dismissDetection"
        case .expireDetections: "expireDetections"
        case .setBaseline: "setBaseline"
        case .createAccount: "createAccount"
        case .changePassword: "changePassword"
        case .revokeCredentials: "revokeCredentials"
        case .deactivateAccount: "deactivateAccount"
        case .setProfile: "setProfile"
        case .issueLoginToken: "issueLoginToken"
        case .spendLoginToken: "spendLoginToken"
        case .addDevice: "addDevice"
        case .renameDevice: "renameDevice"
        case .removeDevices: "removeDevices"
        case .confirmRefresh: "confirmRefresh"
        case .recordSessionUse: "recordSessionUse"
        case .spendOnce: "spendOnce"
        case .setAccountData: "setAccountData"
        case .storeFilter: "storeFilter"
        case .forgetRoom: "forgetRoom"
        case .issueOpenIDToken: "issueOpenIDToken"
        case .chargeQuestion: "chargeQuestion"
        case .addAgentGrant: "addAgentGrant"
        case .revokeAgentGrant: "revokeAgentGrant"
        case .recordCredential: "recordCredential"
        case .storeProposal: "storeProposal"
        case .decideProposal: "decideProposal"
        case .spendCode: "spendCode"
        case .changeFactors: "changeFactors"
        case .setRole: "setRole"
        case .advanceApproval: "advanceApproval"
        case .setInvitation: "setInvitation"
        case .setServiceToken: "setServiceToken"
        case .closeRoom: "closeRoom"
        case .lockAccount: "lockAccount"
        case .audited: "audited"
        case .recordAuditEvents: "recordAuditEvents"
        case .signCheckpoint: "signCheckpoint"
        case .beginAuditMonth: "beginAuditMonth"
        case .setAuditMetadata: "setAuditMetadata"
        case .countAuditEvents: "countAuditEvents"
        case .setExternalAccount: "setExternalAccount"
        case .createExternalAccount: "createExternalAccount"
        case .endBrowserSessions: "endBrowserSessions"
        case .uploadKeys: "uploadKeys"
        case .claimKeys: "claimKeys"
        case .sendToDevice: "sendToDevice"
        case .acknowledgeToDevice: "acknowledgeToDevice"
        case .setCrossSigningKeys: "setCrossSigningKeys"
        case .addSignatures: "addSignatures"
        case .setKeyBackup: "setKeyBackup"
        case .backUpKeys: "backUpKeys"
        case .setDehydratedDevice: "setDehydratedDevice"
        case .awaitMedia: "awaitMedia"
        case .storeMedia: "storeMedia"
        case .removeMedia: "removeMedia"
        case .setLegalHold: "setLegalHold"
        case .setHoldGrace: "setHoldGrace"
        case .fenceDeletions: "fenceDeletions"
        case .deferMediaPurge: "deferMediaPurge"
        case .quarantineMedia: "quarantineMedia"
        case .setPusher: "setPusher"
        case .scheduleDelayedEvent: "scheduleDelayedEvent"
        case .restartDelayedEvent: "restartDelayedEvent"
        case .finishDelayedEvent: "finishDelayedEvent"
        case .fireDelayedEvent: "fireDelayedEvent"
        case .recordPushProgress: "recordPushProgress"
        case .advanceDeliveryCursor: "advanceDeliveryCursor"
        case .repairDelivery: "repairDelivery"
        case .confirmed: "confirmed"
        case .reserveAlias: "reserveAlias"
        case .removeAlias: "removeAlias"
        case .moveAlias: "moveAlias"
        case .createKeys: "createKeys"
        case .destroyKeys: "destroyKeys"
        case .rewrapKeys: "rewrapKeys"
        case .rotateServerKeys: "rotateServerKeys"
        case .retireWrapKeys: "retireWrapKeys"
        case .deliverMessage: "deliverMessage"
        case .acknowledgeOutbox: "acknowledgeOutbox"
        case .changeNode: "changeNode"
        case .changeIPRules: "changeIPRules"
        case .confirmIPRules: "confirmIPRules"
        case .approveDeviceCode: "approveDeviceCode"
        case .openCLILogin: "openCLILogin"
        case .closeCLILogin: "closeCLILogin"
        case .setJoinToken: "setJoinToken"
        case .setBackupPlan: "setBackupPlan"
        case .setBackupWindow: "setBackupWindow"
        case .silenceAlert: "silenceAlert"
        case .recordDrill: "recordDrill"
        case .admitNode: "admitNode"
        case .setPlacementPolicy: "setPlacementPolicy"
        case .pauseLeaderBalancing: "pauseLeaderBalancing"
        case .setFeatureLevel: "setFeatureLevel"
        case .setIntegration: "setIntegration"
        case .setAgentsStopped: "setAgentsStopped"
        case .createBridgedAccount: "createBridgedAccount"
        case .addAppServiceDevice: "addAppServiceDevice"
        case .createBotAccount: "createBotAccount"
        case .setRetentionPolicy: "setRetentionPolicy"
        case .resumeExpiry: "resumeExpiry"
        case .expireEvents: "expireEvents"
        case .sweepRows: "sweepRows"
        case .appendRecord: "appendRecord"
        #if TEST_FEATURE_LEVEL
        case .setTestMarker: "setTestMarker"
        #endif
        }
    }

    @Test("Every decodable command kind has golden bytes")
    func complete() {
        let golden = Set(GoldenCommand.all.map { bytes($0.hex)[0] })
        let known = releaseKinds.filter { kind in
            do throws(DecodeError) {
                _ = try Command((bytes(Self.head) + [kind, 1])[...])
                return true
            } catch {
                if case .unknownKind = error { return false }
                return true
            }
        }
        #expect(golden.sorted() == known)
        #expect(Set(GoldenCommand.all.map { name($0.action) }).count == known.count)
    }

    @Test(
        "Decoding a command with an unknown version fails and reports the version",
        arguments: GoldenCommand.all
    )
    func versions(golden: GoldenCommand) {
        var other = bytes(Self.head + golden.hex)
        let next = other[bytes(Self.head).count + 1] + 1
        other[bytes(Self.head).count + 1] = next
        #expect(throws: DecodeError.unknownVersion(UInt64(next))) { try Command(other[...]) }
        other[0] = 3
        #expect(throws: DecodeError.unknownVersion(3)) { try Command(other[...]) }
    }

    @Test(
        "Decoding rejects a command that is truncated or has trailing bytes",
        arguments: GoldenCommand.all
    )
    func length(golden: GoldenCommand) {
        let whole = bytes(Self.head + golden.hex)
        for count in 0..<whole.count {
            #expect(throws: DecodeError.self) { try Command(whole[..<count]) }
        }
        #expect(throws: DecodeError.trailingBytes(1)) { try Command((whole + [0])[...]) }
    }

    @Test("Decoding rejects nested password confirmations")
    func nesting() {
        let layer = "21010440613a7400"
        let whole = Self.head + String(repeating: layer, count: 100_000)
        #expect(throws: DecodeError.invalid("nested password confirmation")) {
            try Command(bytes(whole)[...])
        }
    }

    @Test(
        "Decoding a mutated command succeeds or throws, and never crashes",
        arguments: GoldenCommand.all
    )
    func garbage(golden: GoldenCommand) throws {
        let whole = bytes(Self.head + golden.hex)
        var generator = SeededGenerator(seed: UInt64(whole.count))
        for _ in 0..<2_000 {
            var changed = whole
            for _ in 0...Int(generator.next() % 3) {
                let position = Int(generator.next() % UInt64(changed.count))
                switch generator.next() % 4 {
                case 0: changed[position] = UInt8(truncatingIfNeeded: generator.next())
                case 1: changed[position] = 0xFF
                case 2: changed.insert(0x80, at: position)
                default: changed.removeSubrange(position..<min(changed.count, position + 2))
                }
                if changed.isEmpty { changed = [1] }
            }
            guard let command = try? Command(changed[...]) else { continue }
            // A command that decodes must survive a round trip.
            #expect(try Command(command.encoded[...]) == command)
        }
    }
}
