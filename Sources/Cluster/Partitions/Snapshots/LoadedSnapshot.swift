import Homeserver
import KeyValue
import MatrixModel
import MessageLog
package import Primitives
package import Projections
import Raft
package import RaftSnapshots

/// A downloaded Raft snapshot that is ready to be installed. Its chunks are in the `log` database,
/// and its rows are in a generation of the state store that is not in use yet.
///
/// It is a class so that it does not enlarge the replicas and the scheduler's inputs.
package final class LoadedSnapshot: Sendable {
    package let snapshot: RaftSnapshot
    package let space: RowSpace
    /// The replica for which the snapshot was downloaded.
    let replica: ReplicaID
    /// The members as of the snapshot.
    let members: VoterConfiguration
    /// The number of the last restart of the group that the snapshot includes.
    let restartNumber: UInt64?
    let decider: Decider
    let projector: Projector
    /// The changes to publish when the rows take effect.
    let changes: [Change]
    /// A reference that prevents the deletion of the rows.
    private let lease: any Sendable

    /// The layout of the rows in `space`, which can be newer than that of the snapshot.
    package var layout: RowLayout { projector.layout }

    /// Reads the position and the members from the rows in `space`.
    package init(
        _ snapshot: RaftSnapshot,
        in space: RowSpace,
        for replica: ReplicaID,
        factory: ReplicaFactory,
        seed: [UInt8],
        lease: any Sendable
    ) throws {
        let rows = StateReader(space, factory.rows)
        guard let applied = try rows.applied, applied.index == snapshot.index,
            let group = try rows.group
        else { throw DecodeError.invalid("the rows do not match the Raft snapshot's description") }
        self.snapshot = snapshot
        self.space = space
        self.replica = replica
        self.lease = lease
        members = try ReplicaGroup(decoding: group.group).members
        restartNumber = try rows.restarts().last?.number
        decider = factory.decider(in: space, random: RandomStream(seed: seed))
        projector = Projector(
            space: space,
            store: factory.rows,
            applied: applied,
            layout: factory.layout
        )
        changes = try AppliedChanges(replacementBy: rows, at: applied.index).changes
    }
}

extension AppliedChanges {
    /// Creates the changes that make every cache drop what it derived from a partition's earlier
    /// rows. It scans the partition's accounts.
    package init(replacementBy rows: StateReader, at applied: LogIndex) throws {
        let partition = rows.partition
        // The caches cannot read these themselves, because the partition may be out of service.
        var owners: Set<UserID> = []
        try rows.accounts { user, account in
            if account.isAdministrator { owners.insert(user) }
            return true
        }
        var changes: [Change] = [
            .partitionReplaced(partition), .initialOwnersReplaced(partition, owners),
        ]
        changes += try rows.accountHomes().map { .accountHome($0) }
        if partition == .control {
            changes.append(.policiesReplaced(try rows.policies()))
            changes.append(.accessReplaced(try rows.assignedRoles(), try rows.ipRules()))
        }
        self.init(partition: partition, applied: applied, changes: changes)
    }
}
