import Encryption
import MatrixModel
import Primitives
import Projections

/// The calculation of the accounts, tokens and one-time keys that a restore changes in one partition.
///
/// It receives the partition's facts up to the restore point, and then the later facts.
struct RestoredSessions {
    /// The devices that are logged in at the restore point.
    private(set) var devices: [UserID: Set<DeviceID>] = [:]
    /// The accounts that exist at the restore point.
    private(set) var accounts: [UserID: AccountRow] = [:]
    /// The facts that create the replacement of each lost account.
    private var replacements: [UserID: [Fact]] = [:]
    /// The names that belong to another account in some later timeline.
    private var reusedNames: Set<UserID> = []
    /// The time at which an account with another key first had each name, or zero if it is unknown.
    private var firstReuses: [UserID: WallTime] = [:]
    /// The account that the audit entry of the current later entry names.
    var auditedAccount: (name: ByteString?, keyID: UInt64)?
    /// The accounts that were deactivated later, and whether that was part of an erasure.
    private var deactivations: [UserID: Bool] = [:]
    /// The accounts whose later credentials are discarded, with the latest password version.
    private var discardedCredentials: [UserID: UInt64] = [:]
    /// The email addresses at the restore point, narrowed by the later changes so far.
    private var addresses: [UserID: EmailRow] = [:]
    /// The users who have had a remote CLI login.
    private var cliUsers: Set<UserID> = []
    /// The users who have had an OpenID token.
    private var openIDUsers: Set<UserID> = []
    /// The devices that have uploaded keys.
    private var keyOwners: [UserID: [DeviceID: OneTimeKeysVoided.Device]] = [:]
    /// The last revocation of each kind for each account, device and token.
    private var revocations: [RestoreRule.Subject: Fact] = [:]

    /// Records an account that exists at the restore point.
    mutating func recordRestored(_ created: AccountCreated) {
        accounts[created.userID] = created.row
    }

    /// Records a password from before the restore point.
    mutating func recordRestored(_ change: CredentialsChanged) {
        accounts[change.userID]?.encryptedCredentials = change.encryptedCredentials
    }

    /// Processes a fact from before the restore point.
    mutating func recordRestored(_ rule: RestoreRule.Sessions) {
        switch rule {
        case .keepLocks(let fact): accounts[fact.userID]?.restrictions = fact.locks
        case .narrowKind(let fact): accounts[fact.userID]?.kind = fact.kind
        case .lockUnlessErased(let fact):
            accounts[fact.userID]?.isDeactivated = true
            addresses[fact.userID]?.removeAddress()
        case .undoReactivation(let user): accounts[user]?.isDeactivated = false
        case .removeChangedEmail(let fact): addresses[fact.userID] = fact.row
        case .keepPusherRemoval, .keepUnsubscription: break
        case .revokeReplacedToken(let fact): devices[fact.userID, default: []].insert(fact.deviceID)
        case .signOut(let fact): devices[fact.userID]?.subtract(fact.deviceIDs)
        case .voidOneTimeKeys(let fact):
            let last = fact.oneTime.last ?? keyOwners[fact.userID]?[fact.deviceID]?.last
            keyOwners[fact.userID, default: [:]][fact.deviceID] = .init(fact.deviceID, last: last)
        case .endCLILogins(let user): cliUsers.insert(user)
        case .revokeOpenIDTokens(let user): openIDUsers.insert(user)
        }
    }

    /// Processes the creation of an account after the restore point.
    mutating func recordLater(_ created: AccountCreated) {
        let user = created.userID
        guard let account = accounts[user] else { return }
        if account.keyID != created.keyID {
            recordReuse(of: user, at: created.createdAt)
        } else if account.createdAt != created.createdAt {
            // The replacement of a lost account can have its key, but lacks its password.
            reusedNames.insert(user)
        }
    }

    private mutating func recordReuse(of user: UserID, at time: WallTime?) {
        reusedNames.insert(user)
        firstReuses[user] = [firstReuses[user], time].compactMap(\.self).min() ?? .zero
    }

    /// Processes a fact from after the restore point.
    mutating func recordLater(_ rule: RestoreRule.Sessions, drawnBy draw: (Int) -> [UInt8]) {
        switch rule {
        case .keepLocks(let fact): keepLatest(.accountLocked(fact), for: .locks(fact.userID))
        case .narrowKind(let fact): narrow(to: fact)
        case .removeChangedEmail(let fact): narrow(to: fact)
        case .keepUnsubscription(let fact): narrow(to: fact)
        case .lockUnlessErased(let fact):
            let user = fact.userID
            guard concernsRestoredAccount(.accountDeactivated(fact), of: user) else { return }
            deactivations[user] = fact.erased || deactivations[user] == true
            lock(user)
        case .undoReactivation: break
        case .keepPusherRemoval(let fact):
            if fact.sealed.isEmpty { revocations[.pusher(fact.userID, fact.id)] = .pusherSet(fact) }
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

    private mutating func narrow(to latest: AccountKindSet) {
        let (user, fact) = (latest.userID, Fact.accountKindSet(latest))
        guard concernsRestoredAccount(fact, of: user), let restored = accounts[user] else { return }
        revocations[.kind(user)] = nil
        guard latest.kind < restored.kind else { return }
        revocations[.kind(user)] = fact
    }

    private mutating func narrow(to latest: EmailSet) {
        let user = latest.userID
        let restored = addresses[user] ?? .unset
        var row = restored
        if row.ciphertext != latest.row.ciphertext { row.removeAddress() }
        row.history.addBlocks(of: latest.row.history)
        // A deactivated account also needs the later blocks, because it can be reactivated.
        let isDeactivated = accounts[user]?.isDeactivated == true
        guard row != restored, isDeactivated || concernsRestoredAccount(.emailSet(latest), of: user)
        else { return }
        addresses[user] = row
        revocations[.email(user)] = .emailSet(EmailSet(userID: user, row: row))
    }

    private mutating func narrow(to latest: EmailDigestSet) {
        let (user, fact) = (latest.userID, Fact.emailDigestSet(latest))
        guard concernsRestoredAccount(fact, of: user) else { return }
        revocations[.emailDigest(user)] = nil
        guard !latest.row.isSubscribed else { return }
        revocations[.emailDigest(user)] = fact
    }

    private mutating func lock(_ user: UserID) {
        var locks = accounts[user]?.restrictions ?? []
        if case .accountLocked(let latest)? = revocations[.locks(user)] { locks = latest.locks }
        locks.insert(.byAdministrator)
        revocations[.locks(user)] = .accountLocked(AccountLocked(userID: user, locks: locks))
    }

    /// Processes a later fact that the administrator discards.
    mutating func discard(_ fact: Fact, of user: UserID) {
        guard concernsRestoredAccount(fact, of: user) else { return }
        if case .accountDeactivated = fact {
            // A pending erasure can still depend on the deactivation.
            deactivations[user] = deactivations[user] ?? false
        } else if case .credentialsChanged(let change) = fact {
            discardedCredentials[user] = max(
                discardedCredentials[user] ?? 0,
                change.passwordVersion
            )
        } else if case .factorsSet = fact {
            discardedCredentials[user] = discardedCredentials[user] ?? 0
        }
    }

    /// Returns whether a change of the user's credentials has been discarded. Every further change
    /// must be discarded too, because its facts repeat the discarded password or second factors.
    func hasDiscardedCredentials(of user: UserID) -> Bool { discardedCredentials[user] != nil }

    /// Keeps a later fact in place of any previous one with the same subject.
    mutating func keepLatest(_ fact: Fact, for subject: RestoreRule.Subject) {
        if let user = subject.account {
            guard concernsRestoredAccount(fact, of: user) else { return }
            if hasDiscardedCredentials(of: user),
                [.password(user), .factors(user)].contains(subject)
            {
                return discard(fact, of: user)
            }
        }
        var fact = fact
        if case .sessionsEnded(var ended) = fact,
            case .sessionsEnded(let earlier)? = revocations[subject]
        {
            ended.deviceIDs = Set(ended.deviceIDs + earlier.deviceIDs).sorted()
            ended.passwordVersion = max(ended.passwordVersion, earlier.passwordVersion)
            ended.time = max(ended.time, earlier.time)
            fact = .sessionsEnded(ended)
        }
        revocations[subject] = fact
    }

    /// Returns whether a later fact concerns an account that is active at the restore point.
    ///
    /// A fact names its account only by user ID, and a later timeline can have another account with
    /// that name. The creation of the other account may be missing from the entries that are read,
    /// so the user key that encrypts the fact or its audit entry decides.
    mutating func concernsRestoredAccount(_ fact: Fact, of user: UserID) -> Bool {
        guard let account = accounts[user] else { return false }
        var keyID = fact.payload.encryptedItems.first.flatMap {
            (try? ItemSealer.keyID(of: $0[...]))?.raw
        }
        if keyID == nil, let audited = auditedAccount,
            audited.name == nil || audited.name == ByteString(user)
        {
            keyID = audited.keyID
        }
        if let keyID, keyID != account.keyID { recordReuse(of: user, at: nil) }
        guard !account.isDeactivated else { return false }
        if let keyID { return keyID == account.keyID }
        if case .accountLocked(let lock) = fact,
            lock.locks.permanent != account.restrictions.permanent
        {
            return false
        }
        return !reusedNames.contains(user)
    }

    /// Returns those facts of a later Raft snapshot's row that stand for changes in missing entries.
    ///
    /// A row shows a state, but not whether that state is new. It also shows which account has a name.
    mutating func changes(inLaterRow facts: [Fact]) -> [Fact] {
        auditedAccount = nil
        switch facts.first {
        case .accountCreated(let created)?: return changes(of: created, in: facts.dropFirst())
        // Their rules revoke after any change. Missing entries end all these sessions anyway.
        case .deviceAdded?, .cliLoginsSet?, .openIDTokensSet?: return []
        default: return facts
        }
    }

    private mutating func changes(of created: AccountCreated, in facts: ArraySlice<Fact>) -> [Fact]
    {
        let user = created.userID
        guard let restored = accounts[user] else { return [] }
        guard created.keyID == restored.keyID else {
            recordReuse(of: user, at: created.createdAt)
            return []
        }
        guard !restored.isDeactivated else { return [] }
        reusedNames.remove(user)
        guard case .accountDeactivated? = facts.last else { return Array(facts) }
        return facts.filter { fact in
            switch fact {
            case .accountKindSet: true
            // A deactivation whose entry was read may have been discarded.
            case .accountDeactivated: deactivations[user] == nil
            // The deactivation has deleted the password, which the restored account keeps.
            default: false
            }
        }
    }

    /// Creates the replacement of a lost account, which `finish` then deactivates.
    mutating func retire(_ user: UserID, replacement facts: [Fact]) {
        for case .accountCreated(let created) in facts { accounts[user] = created.row }
        replacements[user] = facts
    }

    /// Ends every session, because it is unknown which ones were revoked.
    ///
    /// - Parameter keepingDevices: Whether the caller ends the devices' sessions with a soft logout.
    mutating func endAll(keepingDevices: Bool) {
        for (user, ids) in devices where !keepingDevices {
            for id in ids { signOut(id, of: user) }
        }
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

    /// Returns whether the erasure of a name, requested at `time`, concerns an account in this
    /// partition.
    func keepsErasure(of user: UserID, at time: WallTime) -> Bool {
        guard accounts[user] != nil else { return false }
        return time < firstReuses[user] ?? .distantFuture || deactivations[user] == true
    }

    /// Returns the accounts that the restore deactivates, as the ID of each user's key.
    func erasedAccounts(destroyedKeys: Set<UInt64>, pending: Set<ByteString>) -> [UserID: UInt64] {
        var erased: [UserID: UInt64] = [:]
        for (user, account) in accounts where !account.isDeactivated {
            let isErased = deactivations[user].map { $0 || pending.contains(ByteString(user)) }
            // The source can lack the entries of an erasure whose keys it has destroyed.
            if isErased == true || destroyedKeys.contains(account.keyID)
                || replacements[user] != nil
            {
                erased[user] = account.keyID
            }
        }
        return erased
    }

    /// Returns the facts to append to the restored log.
    ///
    /// - Parameter erased: The accounts that stay deactivated.
    mutating func finish(deactivating erased: [UserID]) -> [Fact] {
        for (user, version) in discardedCredentials where version > 0 {
            // Browser sessions that are bound to a discarded version must never become valid.
            var password = accounts[user]?.encryptedCredentials ?? []
            if case .credentialsChanged(let kept)? = revocations[.password(user)] {
                password = kept.encryptedCredentials
            }
            revocations[.password(user)] = .credentialsChanged(
                CredentialsChanged(
                    userID: user,
                    encryptedCredentials: password,
                    passwordVersion: version &+ 1
                )
            )
        }
        var deactivated: [Fact] = []
        for user in erased {
            for device in devices[user] ?? [] { signOut(device, of: user) }
            revocations[.locks(user)] = nil
            let fact = AccountDeactivated(userID: user, erased: deactivations[user] == true)
            deactivated.append(.accountDeactivated(fact))
        }
        let voided = keyOwners.sorted { $0.key < $1.key }.map { user, devices in
            Fact.oneTimeKeysVoided(
                OneTimeKeysVoided(userID: user, devices: devices.values.sorted { $0.id < $1.id })
            )
        }
        let kept: [Fact] = revocations.sorted { $0.key < $1.key }.map(\.value)
        let created: [Fact] = replacements.sorted { $0.key < $1.key }.flatMap(\.value)
        return created + kept + voided + deactivated
    }
}

extension AccountLocks {
    /// The locks that only the creation of an account sets.
    var permanent: AccountLocks { intersection([.integration, .bridged]) }
}
