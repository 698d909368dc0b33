import Encryption
import MatrixModel
import Primitives
import Projections

/// The calculation of the tokens and one-time keys that a restore invalidates in one partition.
///
/// It receives the partition's Raft snapshot, then the facts up to the restore point, and then the
/// later facts.
struct RestoredSessions {
    /// What distinguishes an account from another one that has the same name in a later timeline.
    private struct Identity {
        var keyID: UInt64
        /// The locks that only the creation of an account sets.
        var permanentLocks: AccountLocks = []
    }

    /// The devices that are logged in at the restore point.
    private var devices: [UserID: Set<DeviceID>] = [:]
    /// The accounts that exist at the restore point.
    private var accounts: [UserID: Identity] = [:]
    /// The names that belong to another account in the timeline that is being read.
    private var reusedNames: Set<UserID> = []
    /// The index of the later entry that would continue the log that is being read.
    private var nextIndex = LogIndex.zero
    /// The users who have had a remote CLI login.
    private var cliUsers: Set<UserID> = []
    /// The users who have had an OpenID token.
    private var openIDUsers: Set<UserID> = []
    /// The devices that have uploaded keys.
    private var keyOwners: [UserID: [DeviceID: OneTimeKeysVoided.Device]] = [:]
    /// The last revocation of each kind for each account, device and token.
    private var revocations: [RestoreRule.Subject: Fact] = [:]

    /// Processes a row of the Raft snapshot.
    mutating func recordRestored(
        rowOf table: Table,
        _ key: inout KeyParser,
        _ value: ArraySlice<UInt8>
    ) throws {
        switch table {
        case .device:
            // A dehydrated device has no token.
            guard let user = key.text(as: UserID.self), let id = key.last(as: DeviceID.self),
                try !DeviceRow(Array(value)).tokenMAC.isEmpty
            else { return }
            devices[user, default: []].insert(id)
        case .deviceKeys:
            guard let user = key.text(as: UserID.self), let id = key.last(as: DeviceID.self)
            else { return }
            recordKeys(of: user, id, last: nil)
        case .oneTimeKey:
            guard let user = key.text(as: UserID.self), let id = key.text(as: DeviceID.self)
            else { return }
            recordKeys(of: user, id, last: try OneTimeKeyRow(Array(value)).key)
        case .cliLogins:
            if let user = key.last(as: UserID.self) { cliUsers.insert(user) }
        case .openIDTokens:
            if let user = key.last(as: UserID.self) { openIDUsers.insert(user) }
        // `RestoredChanges` reads these rows itself.
        case .account, .roomByID: break
        // Only data partitions have Raft snapshots. Handle one of their tables above if a restore
        // must revoke what its rows grant, because the log no longer has the facts that wrote them.
        case .generations, .applied, .outboxRow, .outboxNext, .inboxSequence, .keyBlock,
            .commandResult, .outboxFloor, .group, .snapshot, .roomHead, .timeline, .eventByID,
            .currentState, .stateHistory, .stateLog, .receiptLog, .receipt, .publicRoom, .relation,
            .report, .relationBy, .relationSummary, .threadOrder, .relationTargets, .pendingMember,
            .accessToken, .profile, .accountData, .filter, .membership, .loginToken,
            .accountDataCounts, .accountDataLog, .pusher, .pusherOwner, .pushed, .spentCodes,
            .credentialHashes, .factors, .delayedEvent, .assistantUsage, .agentGrants, .proposal,
            .deliveryCursor, .setAsideEvent, .alias, .aliasOfRoom, .externalAccount, .wrappedKey,
            .keyAllocation, .keyErasure, .serverKeyGeneration, .node, .joinToken, .backupPlan,
            .backupWindow, .backupDrill, .earlierDrills, .restoration, .placement, .featureLevel,
            .retentionPolicy, .expiryPause, .alertSilences, .integration, .agentsStopped, .role,
            .approval, .invitation, .serviceToken, .ipRuleSet, .pendingRuleChange, .cliLoginCode,
            .record, .deviceCounts, .oneTimeKeyName, .toDevice, .keyUpdates, .crossSigning,
            .keySignature, .keyBackup, .backedUpKey, .dehydratedDevice, .deviceList, .deviceListLog,
            .media, .mediaOfUser, .mediaCounts, .blobLog, .legalHold, .heldOriginal, .holdGrace,
            .deferredPurge, .detection, .baseline, .auditEntry, .auditTree, .auditCheckpoint,
            .auditMonth, .auditMetadata:
            break
        #if TEST_FEATURE_LEVEL
        case .testMarker: break
        #endif
        }
    }

    /// Records an account that exists at the restore point.
    mutating func recordRestored(account user: UserID, keyID: UInt64, locks: AccountLocks) {
        accounts[user] = Identity(keyID: keyID, permanentLocks: locks.permanent)
    }

    /// Processes a fact from before the restore point.
    mutating func recordRestored(_ rule: RestoreRule.Sessions) {
        switch rule {
        case .keepLocks(let fact): accounts[fact.userID]?.permanentLocks = fact.locks.permanent
        case .revokeReplacedToken(let fact): devices[fact.userID, default: []].insert(fact.deviceID)
        case .signOut(let fact): devices[fact.userID]?.subtract(fact.deviceIDs)
        case .voidOneTimeKeys(let fact):
            recordKeys(of: fact.userID, fact.deviceID, last: fact.oneTime.last)
        case .endCLILogins(let user): cliUsers.insert(user)
        case .revokeOpenIDTokens(let user): openIDUsers.insert(user)
        }
    }

    private mutating func recordKeys(of user: UserID, _ id: DeviceID, last: NamedKey?) {
        let known = keyOwners[user]?[id]?.last
        keyOwners[user, default: [:]][id] = .init(id, last: last ?? known)
    }

    /// Starts to process the entry at `index`, which is from after the restore point.
    mutating func beginLaterEntry(at index: LogIndex) {
        // The log of another timeline begins, in which the original accounts may exist again.
        if index != nextIndex { reusedNames = [] }
        nextIndex = index.next
    }

    /// Processes the creation of an account after the restore point.
    mutating func recordLater(_ created: AccountCreated) {
        if let account = accounts[created.userID], account.keyID != created.keyID {
            reusedNames.insert(created.userID)
        }
    }

    /// Processes a fact from after the restore point.
    mutating func recordLater(_ rule: RestoreRule.Sessions, drawnBy draw: (Int) -> [UInt8]) {
        switch rule {
        case .keepLocks(let fact): keepLatest(.accountLocked(fact), for: .locks(fact.userID))
        case .revokeReplacedToken(var fact):
            // A new login with the ID of an existing device revoked that device's token. The
            // restore undoes the login, so the device gets a token that no client has.
            guard devices[fact.userID]?.contains(fact.deviceID) == true else { return }
            (fact.tokenMAC, fact.networks) = (draw(fact.tokenMAC.count), [])
            revocations[.device(fact.userID, fact.deviceID)] = .deviceAdded(fact)
        case .signOut(let fact):
            for device in fact.deviceIDs { signOut(device, of: fact.userID) }
        case .voidOneTimeKeys: break
        case .endCLILogins(let user): endCLILogins(of: user)
        case .revokeOpenIDTokens(let user): revokeOpenIDTokens(of: user)
        }
    }

    /// Keeps a later fact in place of any previous one with the same subject.
    mutating func keepLatest(_ fact: Fact, for subject: RestoreRule.Subject) {
        if let user = subject.account, !concernsRestoredAccount(fact, of: user) { return }
        revocations[subject] = fact
    }

    /// Returns whether a later fact concerns the account that `user` names at the restore point.
    ///
    /// A fact names its account only by user ID, and a later timeline can have another account with
    /// that name. The creation of the other account may be missing from the entries that are read,
    /// so evidence in the fact itself is used first.
    private func concernsRestoredAccount(_ fact: Fact, of user: UserID) -> Bool {
        guard let account = accounts[user] else { return false }
        if let item = fact.payload.encryptedItems.first,
            let keyID = try? ItemSealer.keyID(of: item[...])
        {
            return keyID == KeyID(account.keyID)
        }
        if case .accountLocked(let lock) = fact, lock.locks.permanent != account.permanentLocks {
            return false
        }
        return !reusedNames.contains(user)
    }

    /// Processes a row of a later Raft snapshot, which reflects the changes in missing entries.
    mutating func recordLater(
        rowOf table: Table,
        _ key: inout KeyParser,
        _ value: ArraySlice<UInt8>
    ) throws {
        guard table == .account || table == .factors, let user = key.last(as: UserID.self),
            let restored = accounts[user]
        else { return }
        guard table == .account else {
            let factors = FactorsSet(
                userID: user,
                ciphertext: try EncryptedRow(Array(value)).ciphertext
            )
            return keepLatest(.factorsSet(factors), for: .factors(user))
        }
        let account = try AccountRow(Array(value))
        guard account.keyID == restored.keyID else { return accounts[user] = nil }
        reusedNames.remove(user)
        guard !account.isDeactivated else {
            let deactivation = AccountDeactivated(userID: user, erased: false)
            return keepLatest(.accountDeactivated(deactivation), for: .deactivation(user))
        }
        let credentials = CredentialsChanged(
            userID: user,
            encryptedCredentials: account.encryptedCredentials,
            passwordVersion: account.passwordVersion
        )
        keepLatest(.credentialsChanged(credentials), for: .password(user))
        let locks = AccountLocked(userID: user, locks: account.restrictions)
        keepLatest(.accountLocked(locks), for: .locks(user))
    }

    /// Ends every session, because it is unknown which ones were revoked.
    mutating func endAll() {
        for (user, ids) in devices { for id in ids { signOut(id, of: user) } }
        for user in cliUsers { endCLILogins(of: user) }
        for user in openIDUsers { revokeOpenIDTokens(of: user) }
    }

    private mutating func signOut(_ device: DeviceID, of user: UserID) {
        devices[user]?.remove(device)
        revocations[.device(user, device)] =
            .devicesRemoved(DevicesRemoved(userID: user, deviceIDs: [device]))
    }

    private mutating func endCLILogins(of user: UserID) {
        revocations[.cliLogins(user)] = .cliLoginsSet(CLILoginsSet(userID: user, logins: []))
    }

    private mutating func revokeOpenIDTokens(of user: UserID) {
        revocations[.openIDTokens(user)] = .openIDTokensSet(
            OpenIDTokensSet(userID: user, tokens: [])
        )
    }

    /// The facts to append to the restored log.
    var facts: [Fact] {
        let voided = keyOwners.sorted { $0.key < $1.key }.map { user, devices in
            Fact.oneTimeKeysVoided(
                OneTimeKeysVoided(userID: user, devices: devices.values.sorted { $0.id < $1.id })
            )
        }
        return revocations.sorted { $0.key < $1.key }.map(\.value) + voided
    }
}

extension AccountLocks {
    /// The locks that only the creation of an account sets.
    fileprivate var permanent: AccountLocks { intersection([.integration, .bridged]) }
}
