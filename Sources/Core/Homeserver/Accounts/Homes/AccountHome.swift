package import MatrixModel
package import Primitives
import Projections

/// A fact that binds a user ID to a partition of a region. The binding never changes, and outlasts
/// a deactivation and an erasure.
///
/// The name's hash partition commits the fact first. The account's partition and the partitions of
/// its rooms store copies, so that their replicas never depend on a replica that is further behind.
package struct AccountHome: FactPayload {
    package static var kind: UInt8 { 213 }
    /// The account is created after this fact, so a restore discards the account too.
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var partition: PartitionID

    package init(of userID: UserID, in partition: PartitionID) {
        (self.userID, self.partition) = (userID, partition)
    }

    /// Creates the fact that wrote a row of the table `accountHome`.
    init(of userID: UserID, row: Counter) {
        self.init(of: userID, in: PartitionID(UInt16(clamping: row.value)))
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.u16(partition.raw)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        partition = PartitionID(try reader.u16())
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.accountHome(userID), Counter(UInt64(partition.raw)))
        rows.notify(.accountHome(self))
    }
}

/// A command that binds an unused name to a partition of a region, before its account is created
/// there. It runs in the name's hash partition, so one leader decides between all creations.
///
/// The command has no effect if the name already has a place.
package struct AssignAccountHome: CommandPayload {
    package static var kind: UInt8 { 213 }
    package static var storesResult: Bool { false }
    /// The maximum size of the earlier invitations and bans that follow a name to its region.
    private static let membershipBytesMax = 256 << 10
    package var home: AccountHome

    package init(_ home: AccountHome) { self.home = home }

    package func encode(into writer: inout ByteWriter) { home.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        home = try AccountHome(from: &reader)
    }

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
