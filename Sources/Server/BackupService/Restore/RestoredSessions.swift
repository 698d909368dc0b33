import Encryption
import Homeserver
import KeyFiles
import Keyspace
import MatrixModel
import Primitives
import Projections

/// The calculation of the tokens and one-time keys that a restore invalidates in one partition.
///
/// It receives the partition's Raft snapshot, then the facts up to the restore point, and then the
/// later facts.
struct RestoredSessions {
    /// The devices that are logged in at the restore point.
    private var devices: [UserID: Set<DeviceID>] = [:]
    /// The key ID of each account. A later timeline can have another account with the same name.
    private var accountKeys: [UserID: UInt64] = [:]
    /// The names that belong to another account in the timeline that is being read.
    private var reusedNames: Set<UserID> = []
    /// The index of the later entry that would continue the log that is being read.
    private var nextIndex = LogIndex.zero
    /// The accounts that belong to an integration at the restore point, and their permanent locks.
    private var permanentLocks: [UserID: AccountLocks] = [:]
    /// The users who have had a remote CLI login.
    private var cliUsers: Set<UserID> = []
    /// The users who have had an OpenID token.
    private var openIDUsers: Set<UserID> = []
    /// The devices that have uploaded keys.
    private var keyOwners: [UserID: [DeviceID: OneTimeKeysVoided.Device]] = [:]
    /// The last revocation of each kind for each account, device and token.
    private var revocations: [ByteString: Fact] = [:]

    /// Processes a row of the Raft snapshot.
    mutating func keep(
        rowOf table: Table,
        _ key: inout KeyParser,
        _ value: ArraySlice<UInt8>
    ) throws {
        switch table {
        case .account:
            guard let user = key.last(as: UserID.self) else { return }
            let account = try AccountRow(Array(value))
            accountKeys[user] = account.keyID
            permanentLocks[user] = account.restrictions.permanent
        case .device:
            // A dehydrated device has no token.
            guard let user = key.text(as: UserID.self), let id = key.last(as: DeviceID.self),
                try !DeviceRow(Array(value)).tokenMAC.isEmpty
            else { return }
            devices[user, default: []].insert(id)
        case .deviceKeys:
            guard let user = key.text(as: UserID.self), let id = key.last(as: DeviceID.self)
            else { return }
            noteKeys(of: user, id, last: nil)
        case .oneTimeKey:
            guard let user = key.text(as: UserID.self), let id = key.text(as: DeviceID.self)
            else { return }
            noteKeys(of: user, id, last: try OneTimeKeyRow(Array(value)).key)
        case .cliLogins:
            if let user = key.last(as: UserID.self) { cliUsers.insert(user) }
        case .openIDTokens:
            if let user = key.last(as: UserID.self) { openIDUsers.insert(user) }
        default: break
        }
    }

    /// Processes a fact from before the restore point.
    mutating func keep(_ fact: Fact) {
        switch fact {
        case .accountCreated(let one): accountKeys[one.userID] = one.keyID
        case .accountLocked(let one): permanentLocks[one.userID] = one.locks.permanent
        case .deviceAdded(let one): devices[one.userID, default: []].insert(one.deviceID)
        case .devicesRemoved(let one): devices[one.userID]?.subtract(one.deviceIDs)
        case .deviceKeysUploaded(let one):
            noteKeys(of: one.userID, one.deviceID, last: one.oneTime.last)
        case .cliLoginsSet(let one): cliUsers.insert(one.userID)
        case .openIDTokensSet(let one): openIDUsers.insert(one.userID)
        default: break
        }
    }

    private mutating func noteKeys(of user: UserID, _ id: DeviceID, last: NamedKey?) {
        let known = keyOwners[user]?[id]?.last
        keyOwners[user, default: [:]][id] = .init(id, last: last ?? known)
    }

    /// Starts to process the entry at `index`, which is from after the restore point.
    mutating func beginLaterEntry(at index: LogIndex) {
        // The log of another timeline begins, in which the original accounts may exist again.
        if index != nextIndex { reusedNames = [] }
        nextIndex = index.next
    }

    /// Processes a fact from after the restore point.
    mutating func noteLater(_ fact: Fact) {
        switch fact {
        case .accountCreated(let one):
            if let keyID = accountKeys[one.userID], keyID != one.keyID {
                reusedNames.insert(one.userID)
            }
        case .accountDeactivated(let one): carryOver(fact, "a", to: one.userID)
        case .credentialsChanged(let one): carryOver(fact, "c", to: one.userID)
        case .factorsSet(let one): carryOver(fact, "f", to: one.userID)
        case .accountLocked(let one):
            // The creation of a bot with this name may be among the truncated entries.
            guard one.locks.permanent == permanentLocks[one.userID] else { return }
            carryOver(fact, "l", to: one.userID)
        case .codesSpent(let one): carryOver(fact, "s", to: one.userID)
        case .loginTokenSpent(let one): revocations["t\(hexadecimal(one.tokenMAC))"] = fact
        case .tokensRefreshed(let one): revocations["r\(hexadecimal(one.tokenMAC))"] = fact
        case .cliLoginsSet(let one): endCLILogins(of: one.userID)
        case .openIDTokensSet(let one): revokeOpenIDTokens(of: one.userID)
        case .devicesRemoved(let one):
            for device in one.deviceIDs { signOut(device, of: one.userID) }
        case .deviceAdded(var one):
            // A new login with the ID of an existing device revoked that device's token. The
            // restore undoes the login, so the device gets a token that no client has.
            guard devices[one.userID]?.contains(one.deviceID) == true else { return }
            (one.tokenMAC, one.networks) = (Entropy.bytes(one.tokenMAC.count), [])
            revocations["d\(one.userID) \(one.deviceID)"] = .deviceAdded(one)
        default: break
        }
    }

    /// Keeps a later change of an account, unless it concerns another account with the same name.
    private mutating func carryOver(_ fact: Fact, _ kind: String, to user: UserID) {
        guard let keyID = accountKeys[user] else { return }
        // A ciphertext names the key of its account. That proof does not depend on the creation of
        // the other account, which may be missing from the entries that are read.
        let usedKey = fact.payload.encryptedItems.first.flatMap {
            try? ItemSealer.keyID(of: $0[...])
        }
        guard usedKey.map({ $0 == KeyID(keyID) }) ?? !reusedNames.contains(user) else { return }
        revocations["\(kind)\(user)"] = fact
    }

    /// Processes a row of a later Raft snapshot, which reflects the changes in missing entries.
    mutating func noteLater(
        rowOf table: Table,
        _ key: inout KeyParser,
        _ value: ArraySlice<UInt8>
    ) throws {
        guard table == .account || table == .factors, let user = key.last(as: UserID.self),
            accountKeys[user] != nil
        else { return }
        guard table == .account else {
            let ciphertext = try EncryptedRow(Array(value)).ciphertext
            return noteLater(.factorsSet(FactorsSet(userID: user, ciphertext: ciphertext)))
        }
        let account = try AccountRow(Array(value))
        guard account.keyID == accountKeys[user] else { return accountKeys[user] = nil }
        reusedNames.remove(user)
        guard !account.isDeactivated else {
            return noteLater(.accountDeactivated(AccountDeactivated(userID: user, erased: false)))
        }
        let credentials = CredentialsChanged(
            userID: user,
            encryptedCredentials: account.encryptedCredentials,
            passwordVersion: account.passwordVersion
        )
        noteLater(.credentialsChanged(credentials))
        noteLater(.accountLocked(AccountLocked(userID: user, locks: account.restrictions)))
    }

    /// Ends every session, because it is unknown which ones were revoked.
    mutating func endAll() {
        for (user, ids) in devices { for id in ids { signOut(id, of: user) } }
        for user in cliUsers { endCLILogins(of: user) }
        for user in openIDUsers { revokeOpenIDTokens(of: user) }
    }

    private mutating func signOut(_ device: DeviceID, of user: UserID) {
        devices[user]?.remove(device)
        revocations["d\(user) \(device)"] =
            .devicesRemoved(DevicesRemoved(userID: user, deviceIDs: [device]))
    }

    private mutating func endCLILogins(of user: UserID) {
        revocations["m\(user)"] = .cliLoginsSet(CLILoginsSet(userID: user, logins: []))
    }

    private mutating func revokeOpenIDTokens(of user: UserID) {
        revocations["o\(user)"] = .openIDTokensSet(OpenIDTokensSet(userID: user, tokens: []))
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
    /// The locks that only the creation of an account sets, or nil if there are none.
    fileprivate var permanent: AccountLocks? {
        isDisjoint(with: [.integration, .bridged]) ? nil : intersection([.integration, .bridged])
    }
}
