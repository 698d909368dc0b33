import Encryption
package import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections

/// The user and device to which an access token was issued.
package struct TokenOwner: Sendable {
    package let userID: UserID
    package let deviceID: DeviceID
    /// The ID of the account's content key.
    package let keyID: UInt64
    package let isLocked: Bool
    package let isSuspended: Bool
    package let kind: AccountKind
    package let providerTerms: [ProviderTerms]
    /// The time at which the account expires, or `.distantFuture`.
    package let expiresAt: WallTime
    /// For refreshable tokens, the latest refresh generation that the client has used.
    package let refreshGeneration: UInt64
    /// The time at which the client first used that generation.
    package let refreshedAt: WallTime
    package let refreshHistory: RefreshHistory
    package let loggedInAt: WallTime
    /// The time of the last recorded use.
    package let usedAt: WallTime
    /// Whether the recovery of the account's region has ended the session.
    package let hasEnded: Bool
}

extension ReadView {
    /// Returns an account, or nil if it does not exist.
    package func account(_ userID: UserID) throws(MatrixError) -> AccountView? {
        try mappingErrors {
            try home(of: userID).account(userID).map { AccountView(userID, $0, self) }
        }
    }

    /// Returns the locks that have yet to reach a user's partition, by the queue that holds them.
    /// A queue that is out of service is skipped, because it must not stop all accounts.
    package func pendingLocks(of user: UserID) -> [PartitionID: AccountLocks] {
        var pending: [PartitionID: AccountLocks] = [:]
        for queue in service.freshness.lockQueues() {
            let locks = try? reader(queue).pendingLocks(of: user, in: home(of: user))
            if locks != [] { pending[queue] = locks }
        }
        return pending
    }

    /// Returns the ID with capital letters for which a lower-case ID is reserved, or else `name`.
    package func spelling(of name: UserID) throws(MatrixError) -> UserID {
        try mappingErrors { try home(of: name).reservedSpelling(of: name) ?? name }
    }

    /// Returns whether the partition of a name is final, even if the name has no account yet.
    package func hasPartition(_ user: UserID) throws -> Bool {
        try !store.map.isShared(store.partition(of: user)) || home(of: user).usesName(user)
    }

    /// Returns the account that is linked to an external identity, given the name that the gateways
    /// assign to the identity.
    package func externalAccount(_ name: String) throws(MatrixError) -> UserID? {
        try mappingErrors { try home(of: ByteString(name)).externalAccount(name) }
    }

    /// Returns the hashes of a user's credentials, possibly including expired ones.
    package func credentialHashes(
        _ kind: CredentialKind,
        of userID: UserID
    ) throws(MatrixError) -> [ExpiringName] {
        try mappingErrors {
            var partitions = [home(of: userID).partition]
            // The hash of an invitation stays where the name was before the account got its region.
            let hashed = store.map.hashPartition(of: userID)
            if kind == .accountLink, partitions != [hashed] { partitions.insert(hashed, at: 0) }
            return try partitions.flatMap { try reader($0).credentialHashes(kind, of: userID) }
        }
    }

    /// Returns the result of `StateReader.boundDevices` for a partition.
    package func boundDevices(in partition: PartitionID) throws -> [DeviceBound] {
        try reader(partition).boundDevices()
    }

    /// Returns all accounts, sorted by user ID.
    package func accounts() throws(MatrixError) -> [AccountView] {
        try mappingErrors {
            var found: [AccountView] = []
            for partition in served {
                try reader(partition).accounts { userID, row in
                    found.append(AccountView(userID, row, self))
                    return true
                }
            }
            return found.sorted { $0.userID < $1.userID }
        }
    }

    /// Returns whether any account exists apart from that of the server notices. Deactivated and
    /// erased accounts count.
    package func hasAccounts() throws -> Bool {
        var isFound = false
        for partition in served where !isFound {
            try reader(partition).accounts { userID, _ in
                isFound = !userID.isServerNoticesUser
                return !isFound
            }
        }
        return isFound
    }

    /// Returns whether a version whose tokens have no installation mark may have created the cluster.
    package func mayHaveUnmarkedTokens() throws -> Bool {
        try reader(.control).initialFeatureLevel().mayBeginWithUnmarkedTokens
    }

    package func owner(of tokenMAC: [UInt8], in partition: PartitionID) throws -> TokenOwner? {
        let rows = reader(partition)
        guard let token = try rows.token(tokenMAC), let account = try rows.account(token.userID),
            // A deactivation ends a session with a soft logout, so that the device keeps its keys.
            !account.isDeactivated || token.hasEnded
        else { return nil }
        return TokenOwner(
            userID: token.userID,
            deviceID: token.deviceID,
            keyID: account.keyID,
            isLocked: !AccountView(token.userID, account, self).locks.isEmpty,
            isSuspended: account.isSuspended,
            kind: account.kind,
            providerTerms: account.providerTerms,
            expiresAt: account.expiresAt,
            refreshGeneration: token.refreshGeneration,
            refreshedAt: token.refreshedAt,
            refreshHistory: token.refreshHistory,
            loggedInAt: token.loggedInAt,
            usedAt: token.usedAt,
            hasEnded: try token.hasEnded || isClosed(partition)
        )
    }

    /// Returns the rooms that a user has joined.
    package func rooms(of userID: UserID) throws -> [RoomID] {
        try home(of: userID).memberships(userID)
            .filter { $0.row.membership == Membership.join.name }.map(\.roomID)
    }

    /// Serves `GET /joined_rooms`.
    package func joinedRooms(by requester: Requester) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            var writer = JSONWriter()
            writer.beginObject()
            writer.key("joined_rooms")
            writer.beginArray()
            for roomID in try rooms(of: requester.userID) { writer.string(roomID) }
            writer.endArray()
            writer.endObject()
            return writer.finish()
        }
    }

    // MARK: Encrypted items

    /// Returns an item of account data, or nil if it is missing or erased. `roomID` is nil for
    /// global items.
    func accountData(_ userID: UserID, _ roomID: RoomID?, _ type: ByteString) throws -> [UInt8]? {
        try storedAccountData(userID, roomID, type).value
    }

    /// Returns an item of account data with the log index of its row.
    func storedAccountData(
        _ userID: UserID,
        _ roomID: RoomID?,
        _ type: ByteString
    ) throws -> Stored<[UInt8]?> {
        let row = try home(of: userID).accountData(userID, roomID, type)
        let content = try row.flatMap {
            try decryptor.decrypt($0.ciphertext, for: .accountData(userID, roomID, type))
        }
        return Stored(value: content, index: row?.index ?? .zero)
    }

    /// Returns a stored filter as the client uploaded it.
    func filter(_ userID: UserID, _ id: String) throws -> [UInt8]? {
        guard let row = try home(of: userID).filter(userID, id) else { return nil }
        return try decryptor.decrypt(row.ciphertext, for: .filter(userID, id))
    }
}
