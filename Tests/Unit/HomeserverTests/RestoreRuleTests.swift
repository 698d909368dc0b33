import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests the restore rules that `RestoredChanges` implements, and the page that lists all rules.
///
/// The rules for roles, IP rules and integrations are tested with their features.
@Suite("Restore rules")
struct RestoreRuleTests {
    private let alice: UserID = "@a:t"
    private let room: RoomID = "!r:t"

    private func account(keyID: UInt64, createdAt: WallTime = 1) -> Fact {
        .accountCreated(
            AccountCreated(
                userID: alice,
                keyID: keyID,
                createdAt: createdAt,
                isAdministrator: false,
                encryptedCredentials: []
            )
        )
    }

    private func device(_ id: DeviceID, token: [UInt8]) -> Fact {
        .deviceAdded(
            DeviceAdded(
                userID: alice,
                deviceID: id,
                tokenMAC: token,
                createdAt: 1,
                sealedName: [],
                networks: []
            )
        )
    }

    private func removal(of id: DeviceID) -> Fact {
        .devicesRemoved(DevicesRemoved(userID: alice, deviceIDs: [id]))
    }

    /// Returns a change of factors whose ciphertext names the given user key.
    private func factors(keyID: UInt8) -> Fact {
        let header: [UInt8] = [1, 0, 0, 0, 0, 0, 0, 0, keyID]
        return .factorsSet(
            FactorsSet(userID: alice, ciphertext: header + [UInt8](repeating: 0, count: 100))
        )
    }

    private func password(_ version: UInt64) -> Fact {
        .credentialsChanged(
            CredentialsChanged(userID: alice, encryptedCredentials: [], passwordVersion: version)
        )
    }

    private func locks(_ locks: AccountLocks) -> Fact {
        .accountLocked(AccountLocked(userID: alice, locks: locks))
    }

    private var deactivation: Fact {
        .accountDeactivated(AccountDeactivated(userID: alice, erased: true))
    }

    /// Returns the facts that a restore appends, given the facts before and after the restore point.
    private func appended(before: [Fact] = [], later: [Fact], hasGaps: Bool = false) -> [Fact] {
        var changes = RestoredChanges()
        for fact in [account(keyID: 9)] + before { changes.restore(fact) }
        changes.recordLater(later, at: LogIndex(5), clock: .zero, of: .control)
        return changes.facts(of: .control, hasGaps: hasGaps) + changes.control
    }

    /// Returns the name of the rule's innermost case, as the reference page shows it.
    private func name(of rule: RestoreRule) -> String {
        let text =
            switch rule {
            case .sessions(let inner): "\(inner)"
            case .media(let inner): "\(inner)"
            case .outbox(let inner): "\(inner)"
            default: "\(rule)"
            }
        return String(text.prefix { $0 != "(" })
    }

    @Test(
        "The format page shows the restore rule of every fact, and explains the rule"
    )
    func page() throws {
        let lines = try repositoryLines("Specs/Formats/Facts.md")
        for golden in GoldenFact.all {
            let payload = type(of: golden.fact.payload)
            let rule = name(of: golden.fact.restoreRule)
            let row =
                lines.first { $0.hasPrefix("| `\(payload)` | `") } ?? "| `\(payload)` | `undo` |"
            let isExplained = lines.contains { $0.hasPrefix("| `\(rule)` |") }
            #expect(row == "| `\(payload)` | `\(rule)` |", "Facts.md needs the rule \(rule)")
            #expect(isExplained, "Facts.md does not explain the rule \(rule)")
        }
    }

    @Test("An email address that changed later is removed, and a first address is undone")
    func emailAddress() {
        func address(_ bytes: [UInt8]) -> Fact {
            .emailSet(EmailSet(userID: alice, row: EmailRow(bytes, setAt: 5)))
        }
        #expect(appended(before: [address([1])], later: [address([2])]).contains(address([])))
        #expect(!appended(before: [address([1])], later: []).contains(address([])))
        #expect(appended(later: [address([2])]) == appended(later: []))
    }

    @Test("The block of an email address outlasts a restore, whatever follows it")
    func blockedAddress() {
        func address(_ bytes: [UInt8], blocked: [UInt64] = [], usable: UInt64? = nil) -> Fact {
            var row = EmailRow(bytes, setAt: 0)
            for hash in blocked { row.history.record(hash, isConfirmed: false) }
            row.history.blockAll()
            if let usable { row.history.record(usable, isConfirmed: true) }
            return .emailSet(EmailSet(userID: alice, row: row))
        }
        let (usable, blocked) = (address([1], usable: 1), address([1], blocked: [1]))
        let removed = address([], blocked: [1])
        #expect(appended(before: [usable], later: [blocked, usable]).contains(blocked))
        let unchanged = appended(before: [blocked], later: [])
        #expect(appended(before: [blocked], later: [usable]) == unchanged)
        #expect(appended(before: [blocked], later: [address([2], usable: 2)]).contains(removed))
        #expect(appended(later: [usable, blocked]).contains(removed))

        let other = address([1], blocked: [2], usable: 1)
        #expect(appended(before: [usable], later: [other]).contains(other))
        let closed = Fact.accountDeactivated(AccountDeactivated(userID: alice, erased: false))
        #expect(appended(before: [usable, closed], later: [blocked]).contains(removed))
        let overflowed = address([2], blocked: Array(1...UInt64(AddressHistory.countMax + 1)))
        guard case .emailSet(var kept)? = appended(later: [overflowed]).first else {
            Issue.record("The restore dropped the blocks.")
            return
        }
        kept.row.ciphertext = [1]
        kept.row.history.record(1, isConfirmed: false)
        #expect(kept.row.isBlocked)
    }

    @Test("A later unsubscription stays in effect, unless the user has subscribed again")
    func unsubscription() {
        let off = Fact.emailDigestSet(.init(userID: alice, row: .init(isSubscribed: false)))
        let on = Fact.emailDigestSet(.init(userID: alice, row: .init()))
        var changes = RestoredChanges()
        changes.restore(account(keyID: 9))
        changes.recordLater([off], at: LogIndex(5), clock: .zero, of: .control)
        changes.recordLater([on], at: LogIndex(6), clock: .zero, of: .control)
        #expect(changes.facts(of: .control, hasGaps: false) == [])
        #expect(appended(later: [off]).contains(off))
    }

    @Test("A later Raft snapshot stops the agents only if they are stopped in it")
    func laterControlRows() throws {
        let stop = Fact.agentsStopSet(AgentsStopSet(isStopped: true))
        // The row with the longer key records an earlier stop.
        for keyBytes in [0, 8] {
            var changes = RestoredChanges()
            try [UInt8](repeating: 0, count: keyBytes + 1).withUnsafeBytes { bytes in
                var key = KeyParser(bytes, skipping: 1)
                try changes.recordLater(rowOf: .agentsStopped, &key, [], of: .control)
            }
            #expect(changes.control.contains(stop) == (keyBytes == 0))
        }
    }

    @Test("An erasure stays open only if a later Raft snapshot has it", arguments: [false, true])
    func laterDeletions(isOpen: Bool) throws {
        var row = ApprovalRow(subject: ByteString(alice), requester: nil, requestedAt: 1)
        row.isApproved = true
        let requests = ["a", "b"].map { Fact.approvalSet(ApprovalSet(id: $0, row: row)) }
        var changes = RestoredChanges()
        changes.restore(account(keyID: 9))
        changes.restore(requests[0])
        changes.later(requests[1])
        for id in ["a", "b"] where isOpen {
            try Array(id.utf8).withUnsafeBytes { bytes in
                var key = KeyParser(bytes, skipping: 0)
                try changes.recordLater(rowOf: .approval, &key, row.encoded[...], of: .control)
            }
        }
        changes.recordLaterDeletions()
        let closed = [Fact.approvalSet(ApprovalSet(id: "a", row: nil))]
        #expect(Set(changes.control) == Set(isOpen ? requests : closed))
    }

    @Test(
        "The later erasure of a discarded account is discarded, even if its name is in use",
        arguments: [ApprovalRow.Purpose.erasure, .selfErasure]
    )
    func discardedErasure(purpose: ApprovalRow.Purpose) {
        func erasure(at time: WallTime) -> Fact {
            var row = ApprovalRow(subject: ByteString(alice), requester: nil, requestedAt: time)
            (row.purpose, row.isApproved) = (purpose, purpose == .erasure)
            return .approvalSet(ApprovalSet(id: "\(time.milliseconds)", row: row))
        }
        let next = account(keyID: 10, createdAt: 5)
        for restored in [[], [account(keyID: 9)], [account(keyID: 9), deactivation]] {
            var changes = RestoredChanges()
            for fact in restored { changes.restore(fact) }
            for fact in [erasure(at: 4), next, erasure(at: 6), deactivation] { changes.later(fact) }
            #expect(changes.control == (restored.isEmpty ? [] : [erasure(at: 4)]))
        }
    }

    @Test("The later replacement of a lost account neither locks it nor removes its password")
    func laterReplacement() {
        let replacement = [account(keyID: 9, createdAt: 5), password(5), deactivation]
        var changes = RestoredChanges()
        changes.restore(account(keyID: 9))
        changes.recordLater(replacement, at: LogIndex(5), clock: .zero, of: .control)
        #expect(changes.facts(of: .control, hasGaps: false).isEmpty)
    }

    @Test("The list of media kinds has exactly the facts that declare a media rule")
    func mediaKinds() {
        var declared: Set<UInt8> = []
        for golden in GoldenFact.all {
            if case .media = golden.fact.restoreRule {
                declared.insert(type(of: golden.fact.payload).kind)
            }
        }
        #expect(declared == Set(RestoreRule.Media.kinds))
    }

    @Test(
        "Nothing is appended for a later fact that is undone or whose partition is restored whole"
    )
    func nothingAppended() {
        let rules = [
            "undo", "undoAccount", "undoRoom", "keepFinalization", "stopBackups", "keepAuditLog",
            "keepKeys", "followRoom", "undoReactivation", "revokeJoinToken",
        ]
        for rule in rules {
            let facts = GoldenFact.all.map(\.fact).filter { name(of: $0.restoreRule) == rule }
            #expect(!facts.isEmpty, "\(rule)")
            #expect(appended(later: facts) == [], "\(rule)")
        }
    }

    @Test("The last later fact of each subject is kept")
    func keepLatest() {
        let spent = Fact.loginTokenSpent(LoginTokenSpent(userID: alice, tokenMAC: [1]))
        let other = Fact.loginTokenSpent(LoginTokenSpent(userID: alice, tokenMAC: [2]))
        let later = [other, spent, password(2), password(3), deactivation]
        #expect(
            appended(before: [password(1)], later: later) == [
                password(3), spent, other, deactivation,
            ]
        )
        #expect(appended(before: [password(1)], later: []) == [])
    }

    @Test("Changes of an account that did not exist at the restore point are discarded")
    func laterAccount() {
        let unknown = Fact.accountDeactivated(AccountDeactivated(userID: "@b:t", erased: false))
        #expect(appended(later: [unknown]) == [])
    }

    @Test("Changes of another account with the same name are discarded")
    func reusedName() {
        #expect(appended(later: [account(keyID: 8), deactivation, locks([])]) == [])
        // The ciphertext is sufficient evidence in both directions.
        #expect(appended(later: [factors(keyID: 8)]) == [])
        #expect(appended(later: [account(keyID: 8), factors(keyID: 9)]) == [factors(keyID: 9)])
    }

    @Test("The latest locks are kept, unless they show that the account is another one")
    func keepLocks() {
        #expect(appended(later: [locks([])]) == [locks([])])
        #expect(appended(later: [locks(.integration)]) == [])
        #expect(appended(before: [locks(.integration)], later: [locks([])]) == [])
        #expect(appended(before: [locks(.bridged)], later: [locks(.bridged)]) == [locks(.bridged)])
    }

    @Test("A device stays signed out, and a replaced token stays invalid")
    func devices() {
        let before = [device("A", token: [1]), device("B", token: [2])]
        let later = [
            removal(of: "A"), device("A", token: [3]), device("B", token: [4]),
            device("C", token: [5]),
        ]
        #expect(
            appended(before: before, later: later) == [
                removal(of: "A"), device("B", token: [0xEE]),
            ]
        )
    }

    @Test("A later change or a gap in the log ends all CLI logins and OpenID tokens")
    func tokenLists() {
        let issued = GoldenFact.all.map(\.fact).filter {
            ["endCLILogins", "revokeOpenIDTokens"].contains(name(of: $0.restoreRule))
        }
        let ended: [Fact] = [
            .cliLoginsSet(CLILoginsSet(userID: alice, logins: [])),
            .openIDTokensSet(OpenIDTokensSet(userID: alice, tokens: [])),
        ]
        #expect(appended(later: issued) == ended)
        let before = issued + [device("A", token: [1])]
        #expect(appended(before: before, later: []) == [])
        #expect(appended(before: before, later: [], hasGaps: true) == [removal(of: "A")] + ended)
    }

    @Test("A later soft logout is kept")
    func keptSoftLogout() {
        var changes = RestoredChanges()
        changes.restore(account(keyID: 9))
        let ended = SessionsEnded(userID: alice, deviceIDs: [], passwordVersion: 1, at: 1)
        changes.recordLater([.sessionsEnded(ended)], at: LogIndex(5), clock: .zero, of: .control)
        #expect(changes.facts(of: .control, hasGaps: false) == [.sessionsEnded(ended)])
    }

    @Test("The one-time keys of restored devices are voided")
    func oneTimeKeys() {
        let upload = Fact.deviceKeysUploaded(
            DeviceKeysUploaded(
                userID: alice,
                deviceID: "A",
                published: [],
                oneTime: [],
                fallbacks: [],
                forgotten: []
            )
        )
        let voided = Fact.oneTimeKeysVoided(OneTimeKeysVoided(userID: alice, devices: [.init("A")]))
        #expect(appended(before: [upload], later: []) == [voided])
        #expect(appended(later: [upload]) == [])
    }

    @Test("A later legal hold is kept unless it was lifted or replaced by a grace period")
    func holds() {
        let hold = Fact.legalHoldSet(LegalHoldSet(roomID: room, hold: LegalHoldRow(placedAt: 3)))
        let lift = Fact.legalHoldSet(LegalHoldSet(roomID: room, hold: nil))
        let grace = Fact.holdGraceSet(HoldGraceSet(roomID: room, endsAt: 300))
        #expect(appended(later: [hold]) == [hold])
        #expect(appended(later: [hold, lift]) == [])
        #expect(appended(later: [hold, grace]) == [])
        #expect(appended(before: [hold], later: [lift]) == [])
    }

    @Test("An approval request that was closed later is not reopened")
    func approvals() {
        let open = Fact.approvalSet(ApprovalSet(id: "i", row: .golden))
        let closed = Fact.approvalSet(ApprovalSet(id: "i", row: nil))
        #expect(appended(before: [open], later: [closed]) == [closed])
    }

    @Test(
        "The recorded settings at the restore point and the latest ones both apply",
        arguments: [false, true]
    )
    func recordedSettings(isSnapshot: Bool) throws {
        func records(_ values: String...) -> [Fact] {
            values.map { .settingsRecorded(SettingsRecorded(RecordedSettingsRow(["a": $0]))) }
        }
        var changes = RestoredChanges()
        let (before, later) = (records("first", "restored"), records("between", "latest"))
        if isSnapshot {
            try ProjectedRows(before).forEach {
                try changes.recordRestored(rowOf: $0, &$1, $2, of: .control)
            }
            try ProjectedRows(before + later).forEach {
                try changes.recordLater(rowOf: $0, &$1, $2, of: .control)
            }
        } else {
            for fact in before { changes.restore(fact) }
            for fact in later { changes.later(fact) }
        }
        #expect(changes.policies.recordedSettings == [["a": "restored"], ["a": "latest"]])
    }

    @Test("A policy that the recorded settings require replaces the restored values")
    func replacedPolicy() {
        func policy(_ name: ByteString, _ values: String...) -> Fact {
            .policySet(PolicySet(PolicyRow(name, isSecurity: true, values: values)))
        }
        var changes = RestoredChanges()
        changes.restore(policy("a", "old"))
        changes.later(policy("a", "new"))
        #expect(changes.policies.values == ["a": ["new", "old"]])
        changes.policies.replacements = ["a": ["strict"], "b": ["added"]]
        let kept = changes.control.filter { $0.payload is PolicySet }
        #expect(kept == [policy("a", "strict"), policy("b", "added")])
    }

    @Test("Backup targets are stopped")
    func controlPartition() {
        let plan = BackupPlan(recipient: [9], id: [7], startedAt: 1)
        let before = [Fact.backupPlanSet(BackupPlanSet(target: "/b", plan: plan))]
        let stopped = Fact.backupPlanSet(BackupPlanSet(target: "/b", plan: nil))
        #expect(appended(before: before, later: []) == [stopped])
    }

    @Test("A restore records the highest level of its source, and at least the lowest level")
    func featureLevel() {
        func recorded(before: [FeatureLevel] = [], later: [FeatureLevel] = []) -> [Fact] {
            var changes = RestoredChanges()
            for level in before { changes.restore(.featureLevelSet(FeatureLevelSet(level))) }
            let facts = later.map { Fact.featureLevelSet(FeatureLevelSet($0)) }
            changes.recordLater(facts, at: LogIndex(5), clock: .zero, of: .control)
            return changes.controlFacts(pausingIntegrations: false, pausingExpiry: false)
        }
        #expect(recorded() == [.featureLevelSet(FeatureLevelSet(.lowest))])
        #expect(recorded(before: [.latest]) == [.featureLevelSet(FeatureLevelSet(.latest))])
        #expect(recorded(later: [.latest]) == [.featureLevelSet(FeatureLevelSet(.latest))])
    }

    @Test("A join token that is unused at the restore point is revoked")
    func joinTokens() {
        let token = JoinToken(hash: [9], expiresAt: 1)
        let created = Fact.joinTokenSet(JoinTokenSet(name: "n4", token: token))
        let revoked = Fact.joinTokenSet(JoinTokenSet(name: "n4", token: nil))
        #expect(appended(before: [created], later: []) == [revoked])
        #expect(appended(before: [created, revoked], later: []) == [])
    }

    @Test("The owners of revived keys are reported")
    func revivedOwners() {
        var changes = RestoredChanges()
        changes.revivedKeys = [7]
        changes.restore(account(keyID: 9))
        changes.restore(
            .roomCreated(RoomCreated(roomID: room, version: "11", keyID: 7, creator: alice))
        )
        #expect(changes.revivedOwners == [ByteString(room)])
    }
}

extension RestoredChanges {
    init() { self.init(drawnBy: { [UInt8](repeating: 0xEE, count: $0) }) }

    mutating func restore(_ fact: Fact) { recordRestored(fact, of: .control) }

    mutating func later(_ fact: Fact) {
        recordLater([fact], at: LogIndex(5), clock: .zero, of: .control)
    }

    /// The facts for the control partition, without the feature level that every restore records.
    var control: [Fact] {
        controlFacts(pausingIntegrations: false, pausingExpiry: false)
            .filter { !($0.payload is FeatureLevelSet) }
    }
}
