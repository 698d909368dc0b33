package import MatrixModel
package import Primitives
import Projections

/// Routes commands and messages to regional accounts.
extension Decider {
    /// Returns the partition of an account. For a very recent regional account, the result can be
    /// the name's hash partition, which must forward the message.
    func partition(of user: UserID) -> PartitionID {
        home(of: user) ?? map.hashPartition(of: user)
    }

    /// Returns the partition of a regional account, or nil if that is this partition or the account
    /// is not regional.
    func forwardingTarget(_ user: UserID) -> PartitionID? {
        home(of: user).flatMap { $0 == partition ? nil : $0 }
    }

    /// Returns the decision for a command that an outdated directory has sent to this partition, or
    /// nil if the command is in the right place.
    func redirect(_ user: UserID) -> Decision? {
        // An entry in flight can still be lost.
        if let pending = pendingHomes[user] { return .wait(until: pending.index) }
        return forwardingTarget(user).map { .rejected(.accountMoved(to: $0)) }
    }

    /// Returns the facts that send a membership from its room to the member's account.
    ///
    /// The first direct message stores the home in this partition. No later leader then takes the
    /// detour through the hash partition, so a direct message is never older than a forwarded one.
    func queue(_ change: MembershipChanged) throws -> [Fact] {
        let user = change.userID
        if let home = home(of: user) {
            if try rows.accountHome(of: user) != nil { return [change.queued(for: home)] }
            return [change.queued(for: home), .accountHome(AccountHome(of: user, in: home))]
        }
        return [change.queued(for: map.hashPartition(of: user))]
    }

    private func home(of user: UserID) -> PartitionID? {
        pendingHomes[user]?.partition ?? homes?.home(of: user)
    }
}

extension MatrixError {
    private static let movedField = "io.warbler.partition"

    /// Returns the rejection of a command that must be submitted to `partition` instead.
    package static func accountMoved(to partition: PartitionID) -> MatrixError {
        MatrixError(
            .unknown,
            "This account has just been created in another region. Try again.",
            status: 503,
            fields: [JSONValue.Member(movedField, .string("\(partition.raw)"))]
        )
    }

    /// The partition of an `accountMoved` error, or nil for any other error.
    package var movedTo: PartitionID? {
        JSONValue.object(fields)[Self.movedField]?.string.flatMap { UInt16($0) }
            .map { PartitionID($0) }
    }
}
