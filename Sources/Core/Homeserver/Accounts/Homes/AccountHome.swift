package import MatrixModel
package import Primitives
import Projections

extension AccountHome {
    /// The account is created after this fact, so a restore discards the account too.
    package var restoreRule: RestoreRule { .undo }

    /// Creates the fact that wrote a row of the table `accountHome`.
    init(of userID: UserID, row: Counter) {
        self.init(of: userID, in: PartitionID(UInt16(clamping: row.value)))
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.accountHome(userID), Counter(UInt64(partition.raw)))
        rows.notify(.accountHome(self))
    }
}

extension AssignAccountHome {
    package static var storesResult: Bool { false }
    /// The maximum size of the earlier invitations and bans that follow a name to its region.
    private static let membershipBytesMax = 256 << 10

    package var scopes: [ByteString] {
        [ByteString(home.userID), MembershipRow.scope(of: home.userID)]
    }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let (user, rows, map) = (home.userID, decider.rows, decider.map)
        guard map.hashPartition(of: user) == decider.partition,
            map.reserved.contains(home.partition)
        else { return .rejected(.invalidParam("An account cannot be stored in this partition")) }
        guard decider.forwardingTarget(user) == nil, try !rows.usesName(user)
        else { return .repeated(.done, after: .zero) }
        var (facts, bytes) = ([Fact.accountHome(home)], 0)
        try rows.rows(rows.keys.memberships(user)) { key, row in
            guard let room = key.last(as: RoomID.self) else { return true }
            let message = MembershipForwarded(row, of: user, in: room, at: context.logTime)
            facts += [.membershipForwarded(message), message.queued(for: home.partition)]
            bytes += message.withVersion().count
            return bytes <= Self.membershipBytesMax
        }
        guard bytes <= Self.membershipBytesMax else { return .repeated(.done, after: .zero) }
        decider.pendingHomes[user] = (home.partition, context.nextIndex)
        return .append(facts, .done)
    }
}

extension StateKeys {
    fileprivate func accountHome(_ user: UserID) -> RowKey<Counter> {
        RowKey(key(.accountHome).last(user))
    }
}

extension StateReader {
    /// Returns whether this partition has an account with this name, or has prepared one.
    package func usesName(_ user: UserID) throws -> Bool {
        // The key of an invitee belongs to this partition's block of keys.
        try account(user) != nil || reservedSpelling(of: user) != nil
            || self[keys.inviteeKey(user)] != nil
    }

    /// Returns the home that this partition has stored for a name, or nil.
    package func accountHome(of user: UserID) throws -> PartitionID? {
        try self[keys.accountHome(user)].map { AccountHome(of: user, row: $0).partition }
    }

    /// Returns all homes that this partition has stored.
    package func accountHomes() throws -> [AccountHome] {
        try named(RowPrefix<Counter>(keys.key(.accountHome)), as: UserID.self).map {
            AccountHome(of: $0.name, row: $0.row)
        }
    }
}
