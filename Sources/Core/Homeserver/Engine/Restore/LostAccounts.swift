import MatrixModel
import Primitives
import Projections

/// The search for accounts whose creation is missing from logs that do not form a consistent cut.
///
/// The next user of such a name would inherit its credentials, its data, its role and its rooms. A
/// restore therefore creates a deactivated account, as the repair `Reconcile.Repair.retire` does.
///
/// A fact or a row *implies* an account if it is written only for an account that exists. Removals
/// imply none, because a restore keeps the removals of an account that it discards. Neither does a
/// fact that can name a user without an account, such as an invitation, nor one that gives an
/// account of the same name no further access. The schemas declare each rule with `implies`.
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
        default: record(fact.payload.impliedAccount)
        }
    }

    /// Processes a row of a Raft snapshot. A table has the rule of the facts that write it, and
    /// needs none if `SnapshotFacts` converts its rows.
    mutating func record(rowOf table: Table, _ key: KeyParser, _ value: ArraySlice<UInt8>) throws {
        var key = key
        record(try table.impliedAccount(&key, value))
    }

    private mutating func record(_ event: StoredEvent) {
        guard let member = event.member else {
            // A restore keeps redactions and rules even if it discards the sender's account.
            let isKept = event.redacts != nil || RoomRule(event) != nil
            if !isKept { keyIDs[event.sender] = event.senderKeyID }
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

extension AccountRow {
    /// Whether the row is as `LostAccounts.replacement` creates it: deactivated, never used, and with
    /// a time as its password version.
    package var replacesLostAccount: Bool {
        isDeactivated && restrictions.permanent.isEmpty && networks.isEmpty && !isAdministrator
            && kind == .other && passwordVersion >= createdAt.milliseconds
    }
}
