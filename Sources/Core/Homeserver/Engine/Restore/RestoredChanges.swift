import MatrixModel
package import Primitives
package import Projections

/// The calculation of the facts that a restore appends, according to each fact's `RestoreRule`.
///
/// For each partition, it receives the Raft snapshot, then the facts up to the restore point, and
/// then the later facts.
package struct RestoredChanges {
    /// The feature level that the restored data needs.
    package private(set) var level = FeatureLevel.first
    /// The IDs of the destroyed keys that the restore revives.
    package var revivedKeys: Set<UInt64> = []
    /// The users and rooms that become readable again because of `revivedKeys`.
    package private(set) var revivedOwners: [ByteString] = []

    private let draw: @Sendable (Int) -> [UInt8]
    private var sessions: [PartitionID: RestoredSessions] = [:]
    /// The legal holds that were placed after the restore point and not lifted again.
    private var laterHolds: [PartitionID: [RoomID: LegalHoldSet]] = [:]
    /// The erasures that were approved after the restore point and have not been completed.
    private var laterErasures: [ByteString: ApprovalSet] = [:]
    private var roles = RestoredRoles()
    private var ipRules = RestoredIPRules()
    private var integrations = RestoredIntegrations()
    private var backupTargets: Set<ByteString> = []

    /// - Parameter draw: Returns the given number of random bytes.
    package init(drawnBy draw: @escaping @Sendable (Int) -> [UInt8]) { self.draw = draw }

    /// Raises `level` to at least the given level.
    package mutating func require(_ required: FeatureLevel) { level = max(level, required) }

    // MARK: Before the restore point

    /// Processes a row of the Raft snapshot with which the restored log begins.
    package mutating func recordRestored(
        rowOf table: Table,
        _ key: inout KeyParser,
        _ value: ArraySlice<UInt8>,
        of partition: PartitionID
    ) throws {
        switch table {
        case .account:
            guard let user = key.last(as: UserID.self) else { return }
            let account = try AccountRow(Array(value))
            sessions[partition, default: .init()]
                .recordRestored(account: user, keyID: account.keyID, locks: account.restrictions)
            if account.isAdministrator { roles.recordRestored(initialOwner: user) }
            recordOwner(ByteString(user), of: account.keyID)
        case .roomByID:
            guard let room = key.last(as: RoomID.self) else { return }
            recordOwner(ByteString(room), of: try RoomRow(Array(value)).keyID)
        default: try sessions[partition, default: .init()].recordRestored(rowOf: table, &key, value)
        }
    }

    /// Processes a fact from before the restore point.
    package mutating func recordRestored(_ fact: Fact, of partition: PartitionID) {
        require(fact.requiredLevel)
        switch fact.restoreRule {
        case .undoAccount(let account):
            sessions[partition, default: .init()]
                .recordRestored(account: account.userID, keyID: account.keyID, locks: [])
            if account.isAdministrator { roles.recordRestored(initialOwner: account.userID) }
            recordOwner(ByteString(account.userID), of: account.keyID)
        case .undoRoom(let room): recordOwner(ByteString(room.roomID), of: room.keyID)
        case .undoFinalization(let change): require(change.level)
        case .narrowRole(let change): roles.recordRestored(change)
        case .cancelApproval(let change): roles.recordRestored(change)
        case .narrowIPRules(let change): ipRules.recordRestored(change)
        case .keepIntegration(let change): integrations.recordRestored(change)
        case .stopBackups(let plan): backupTargets.insert(ByteString(plan.target))
        case .sessions(let rule): sessions[partition, default: .init()].recordRestored(rule)
        case .undo, .keepLatest, .keepAuditLog, .keepKeys, .keepAgentsStopped, .keepHold,
            .dropLaterHold, .media, .outbox:
            break
        }
    }

    private mutating func recordOwner(_ owner: ByteString, of keyID: UInt64) {
        if revivedKeys.contains(keyID) { revivedOwners.append(owner) }
    }

    // MARK: After the restore point

    /// Processes a row of a later Raft snapshot, which shows the legal holds and account changes of
    /// missing entries.
    package mutating func recordLater(
        rowOf table: Table,
        _ key: inout KeyParser,
        _ value: ArraySlice<UInt8>,
        of partition: PartitionID
    ) throws {
        if table == .legalHold, let room = key.last(as: RoomID.self) {
            let hold = try LegalHoldRow(Array(value))
            laterHolds[partition, default: [:]][room] = LegalHoldSet(roomID: room, hold: hold)
        } else {
            try sessions[partition]?.recordLater(rowOf: table, &key, value)
        }
    }

    /// Processes the facts of the entry at `index`. The entry is from after the restore point, or
    /// from a later timeline whose restore is being undone.
    package mutating func recordLater(
        _ facts: [Fact],
        at index: LogIndex,
        of partition: PartitionID
    ) {
        sessions[partition, default: .init()].beginLaterEntry(at: index)
        for fact in facts {
            switch fact.restoreRule {
            case .keepLatest(let subject): sessions[partition]?.keepLatest(fact, for: subject)
            case .undoAccount(let account): sessions[partition]?.recordLater(account)
            case .narrowRole(let change): roles.recordLater(change)
            case .cancelApproval(let change):
                roles.recordLater(change)
                laterErasures[ByteString(change.id)] = change.row?.isErasing == true ? change : nil
            case .narrowIPRules(let change): ipRules.recordLater(change)
            case .keepIntegration(let change): integrations.recordLater(change)
            case .keepAgentsStopped(let change): integrations.recordLater(change)
            case .keepHold(let change):
                laterHolds[partition, default: [:]][change.roomID] =
                    change.hold == nil ? nil : change
            case .dropLaterHold(let grace):
                if grace.endsAt != nil { laterHolds[partition]?[grace.roomID] = nil }
            case .sessions(let rule): sessions[partition]?.recordLater(rule, drawnBy: draw)
            case .undo, .keepAuditLog, .keepKeys, .undoRoom, .undoFinalization, .stopBackups,
                .media,
                .outbox:
                break
            }
        }
    }

    // MARK: Results

    /// Returns the facts to append to a partition that stores accounts and rooms.
    ///
    /// - Parameter hasGaps: Whether entries of the partition are missing, which ends all its sessions.
    package func facts(of partition: PartitionID, hasGaps: Bool) -> [Fact] {
        var restored = sessions[partition] ?? RestoredSessions()
        if hasGaps { restored.endAll() }
        let holds = (laterHolds[partition] ?? [:]).sorted { $0.key < $1.key }
        return restored.facts + holds.map { Fact.legalHoldSet($0.value) }
    }

    /// Returns the facts to append to the control partition.
    package func controlFacts(pausingIntegrations: Bool, pausingExpiry: Bool) -> [Fact] {
        // A Raft snapshot can need a higher level than the control partition records.
        var facts: [Fact] = level > .first ? [.featureLevelSet(FeatureLevelSet(level))] : []
        facts += roles.facts + ipRules.facts
        var integrations = integrations
        if pausingIntegrations { integrations.pauseAll() }
        if level >= .integrations { facts += integrations.facts }
        facts += laterErasures.sorted { $0.key < $1.key }.map { Fact.approvalSet($0.value) }
        if pausingExpiry { facts.append(.expiryPauseSet(ExpiryPauseSet(isPaused: true))) }
        facts += backupTargets.sorted().map {
            Fact.backupPlanSet(BackupPlanSet(target: $0.raw, plan: nil))
        }
        return facts
    }
}
