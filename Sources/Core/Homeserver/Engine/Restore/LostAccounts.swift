import MatrixModel
import Primitives
import Projections

/// The search for accounts whose creation is missing from logs that do not form a consistent cut.
///
/// The next user of such a name would inherit its credentials, its data, its role and its rooms. A
/// restore therefore creates a deactivated account, as the repair `Reconcile.Repair.retire` does.
///
/// A fact or a row *implies* an account if it is written only for an account that exists. Removals
/// imply none, because a restore keeps the removals of an account that it discards.
struct LostAccounts {
    /// The names that imply an account, each with its user key ID, or 0 if that is unknown.
    private(set) var keyIDs: [UserID: UInt64] = [:]
    /// The partitions of the regional names.
    private(set) var homes: [UserID: PartitionID] = [:]
    /// The keys that are neither lost nor destroyed.
    var liveKeys: Set<UInt64> = []

    /// Returns the facts that create the replacement of a lost account, which the caller deactivates.
    ///
    /// - Parameter home: The account's partition if the account is regional.
    static func replacement(
        of user: UserID,
        keyID: UInt64,
        home: PartitionID?,
        at time: WallTime
    ) -> [Fact] {
        let created = AccountCreated(
            userID: user,
            keyID: keyID,
            createdAt: time,
            isAdministrator: false,
            encryptedCredentials: []
        )
        // A reactivation must not revive what is bound to a password version of the lost account.
        let version = CredentialsChanged(
            userID: user,
            encryptedCredentials: [],
            passwordVersion: time.milliseconds
        )
        let binding: [Fact] = home.map { [.accountHome(AccountHome(of: user, in: $0))] } ?? []
        return binding + [.accountCreated(created), .credentialsChanged(version)]
    }

    mutating func record(_ fact: Fact) {
        switch fact {
        case .accountHome(let home): homes[home.userID] = home.partition
        case .eventAppended(let appended): record(appended.event)
        // The account and its credentials
        case .credentialsChanged(let change): record(change.userID)
        case .accountDeactivated(let change): record(change.userID)
        case .accountReactivated(let change): record(change.userID)
        case .accountLocked(let change): record(change.userID)
        case .accountKindSet(let change): record(change.userID)
        case .emailSet(let change): record(change.userID)
        case .factorsSet(let change): record(change.userID)
        case .scimUserSet(let change): record(change.userID)
        case .deviceAdded(let change): record(change.userID)
        case .loginTokenIssued(let change): record(change.userID)
        case .agentGrantsSet(let change): record(change.userID)
        case .deviceCodeSet(let change): record(change.approval?.userID)
        case .openIDTokensSet(let change): if !change.tokens.isEmpty { record(change.userID) }
        case .cliLoginsSet(let change): if !change.logins.isEmpty { record(change.userID) }
        case .credentialHashesSet(let change):
            if change.credential.impliesAccount { record(change.userID) }
        // Its data
        case .profileSet(let change): record(change.userID)
        case .accountDataSet(let change): record(change.userID)
        case .emailDigestSet(let change): record(change.userID)
        case .deviceKeysUploaded(let change): record(change.userID)
        case .crossSigningSet(let change): record(change.userID)
        case .dehydratedDeviceSet(let change): record(change.userID)
        case .keyBackupSet(let change): record(change.userID)
        case .keysBackedUp(let change): record(change.userID)
        case .mediaStored(let change): record(change.userID)
        case .proposalStored(let change): record(change.userID)
        case .delayedEventScheduled(let change): record(change.id.userID)
        case .pusherSet(let change): if !change.sealed.isEmpty { record(change.userID) }
        // What others have given it, or do with it
        case .roleSet(let change): if change.row.role != nil { record(change.userID) }
        case .groupChanged(let change): if case .member(_, let user, true) = change { record(user) }
        case .linkedMemberSet(let change): if change.row != nil { record(change.userID) }
        case .integrationSet(let change): record(change.row?.account)
        case .approvalSet(let change):
            if let row = change.row, row.neverExpires { record(UserID(row.subject.raw)) }
        // These facts can name a user who has no account. An entry in the directory of external
        // names precedes the account, and counts only if the account's own rows confirm it.
        case .membershipChanged, .membershipForwarded, .invitationSet, .emailQueued, .emailAdvanced,
            .emailCharged, .spellingReserved, .externalAccountSet, .lockRequested, .logoutRequested,
            .removalsSet, .toDeviceForwarded, .contentReported, .reportClosed:
            break
        // These facts give an account of the same name no access that the facts above do not. A
        // service token ends with its timeline.
        case .accountCreated, .serviceTokenSet, .tokenImported, .deviceRenamed, .devicesRemoved,
            .tokensRefreshed, .sessionUsed, .sessionsEnded, .loginTokenSpent, .codesSpent,
            .filterStored, .roomForgotten, .assistantUsageSet, .proposalDecided, .keysClaimed,
            .toDeviceSent, .toDeviceAcknowledged, .deviceListReceived, .deviceListChanged,
            .signaturesAdded, .oneTimeKeysVoided, .mediaAwaited, .mediaRemoved, .mediaPurgeDeferred,
            .heldFileRetained, .eventsPushed, .deliveryCursorSet, .delayedEventRestarted,
            .delayedEventRemoved, .delayedEventDue, .profileUpdateRequested, .leaveRequested,
            .roomCreated, .receiptsSet, .aliasReserved, .aliasConfirmed, .baselineSet:
            break
        // These facts concern no user.
        case .roomPublished, .detectionsChanged, .legalHoldSet, .holdGraceSet, .mediaQuarantined,
            .partitionReconciled, .aliasRemoved, .auditEntryAdded, .checkpointSigned,
            .auditMonthBegun, .auditMetadataSet, .auditEntriesExpired, .outboxQueued,
            .outboxReceived, .outboxAcknowledged, .keyBlockGranted, .keysCreated, .keysDestroyed,
            .keyLogBegun, .keysRewrapped, .wrapKeysRetired, .nodeChanged, .policySet,
            .ipRulesChanged, .pendingRuleChangeSet, .joinTokenSet, .backupPlanSet, .backupWindowSet,
            .backupWindowScheduled, .alertSilencesSet, .mediaStoreSet, .backupDrilled,
            .clusterRestored, .placementSet, .regionRecoverySet, .stopLeaseSet, .featureLevelSet,
            .agentsStopSet, .importState, .retentionPolicySet, .expiryPauseSet, .eventsExpired,
            .messagesExpired, .rowsSwept, .strippedStateRedacted, .snapshotDue, .snapshotSealed,
            .recordAppended, .commandCompleted:
            break
        #if TEST_FEATURE_LEVEL
        case .testMarkerSet: break
        #endif
        }
    }

    /// Processes a row of a Raft snapshot. A table has the rule of the facts that write it.
    ///
    /// If a restore must also revoke what a new table grants, convert its rows in `SnapshotFacts`.
    mutating func record(rowOf table: Table, _ key: KeyParser, _ value: ArraySlice<UInt8>) throws {
        var key = key
        switch table {
        case .device, .accountData, .keyBackup, .backedUpKey, .mediaOfUser, .proposal,
            .delayedEvent, .pusher:
            record(key.text(as: UserID.self))
        case .scimUser, .agentGrants, .profile, .crossSigning, .dehydratedDevice:
            record(key.last(as: UserID.self))
        case .linkedMember: if key.text() != nil { record(key.last(as: UserID.self)) }
        case .credentialHashes:
            let kind = key.raw(1).flatMap { CredentialKind(rawValue: $0[0]) }
            if kind?.impliesAccount == true { record(key.last(as: UserID.self)) }
        case .loginToken: record(try LoginTokenRow(Array(value)).userID)
        case .cliLoginCode: record(try DeviceCodeApproval(Array(value)).userID)
        // `SnapshotFacts` converts these rows.
        case .accountHome, .timeline, .role, .groupMember, .integration, .approval, .email,
            .emailDigest, .factors, .openIDTokens, .cliLogins, .deviceKeys:
            break
        case .generations, .applied, .outboxRow, .outboxNext, .inboxSequence, .keyBlock,
            .commandResult, .outboxFloor, .group, .reconciliation, .restart, .snapshot, .roomByID,
            .roomHead, .eventByID, .currentState, .stateHistory, .stateLog, .receiptLog, .receipt,
            .publicRoom, .relation, .report, .relationBy, .relationSummary, .threadOrder,
            .linkedRoom, .relationTargets, .pendingMember, .eventByTimestamp, .earlyExpiry,
            .account, .queuedLock, .userSpelling, .accessToken, .filter, .membership,
            .accountDataCounts, .accountDataLog, .pusherOwner, .pushed, .spentCodes, .queuedEmail,
            .inviteeKey, .emailCharges, .assistantUsage, .deliveryCursor, .setAsideEvent, .alias,
            .aliasOfRoom, .externalAccount, .wrappedKey, .keyAllocation, .keyErasure,
            .serverKeyGeneration, .node, .joinToken, .backupPlan, .backupWindow, .backupDrill,
            .earlierDrills, .mediaStore, .restoration, .placement, .regionRecovery, .featureLevel,
            .stopLease, .retentionPolicy, .expiryPause, .alertSilences, .policy, .importState,
            .importedToken, .agentsStopped, .userGroup, .groupLink, .removal, .invitation,
            .serviceToken, .ipRuleSet, .pendingRuleChange, .record, .deviceCounts, .oneTimeKey,
            .oneTimeKeyName, .toDevice, .keyUpdates, .keySignature, .deviceList, .deviceListLog,
            .deviceListSequence, .media, .mediaCounts, .blobLog, .legalHold, .heldOriginal,
            .holdGrace, .deferredPurge, .detection, .baseline, .auditEntry, .auditTree,
            .auditCheckpoint, .auditMonth, .auditMetadata:
            break
        #if TEST_FEATURE_LEVEL
        case .testMarker: break
        #endif
        }
    }

    private mutating func record(_ event: StoredEvent) {
        guard let member = event.member else {
            if event.redacts == nil { keyIDs[event.sender] = event.senderKeyID }
            return
        }
        let membership = membershipValue(event)
        if membership == "join", member == event.sender {
            keyIDs[member] = event.senderKeyID
        } else if membership == "invite", ![0, event.senderKeyID].contains(event.subjectKeyID) {
            // The invitation of a name without an account has no key of its own.
            keyIDs[member] = event.subjectKeyID
        }
    }

    mutating func record(_ user: UserID?) {
        if let user { keyIDs[user] = keyIDs[user] ?? 0 }
    }
}

extension CredentialKind {
    /// An account link can be an invitation, and ends with its timeline.
    fileprivate var impliesAccount: Bool { self != .accountLink }
}
