package import Encryption
package import Primitives
package import Raft

/// A table of the wrap epochs that each member last reported to hold in its copy of the cluster key
/// ring. It determines when an epoch may be used and when a dropped epoch no longer exists
/// anywhere.
///
/// An epoch may be **used** once a majority of the key partition's voters holds it. Any later
/// leader is elected by at least one of those voters, and a joining node receives the whole key
/// ring, so keys wrapped under the epoch can always be unwrapped.
///
/// An epoch is **gone** once every member, including learners, has dropped it. A single copy is
/// enough to unwrap a destroyed key.
package struct KeyEpochTracker: Sendable {
    private let clusterID: [UInt8]
    /// The members of the key partition, according to this node's state store.
    package private(set) var members: VoterConfiguration
    private var reports: [ReplicaID: KeyRingReport] = [:]

    /// - Parameter clusterID: The cluster that owns the key ring. Reports about other clusters are
    ///   ignored.
    package init(of clusterID: [UInt8], members: VoterConfiguration = VoterConfiguration()) {
        self.clusterID = clusterID
        self.members = members
    }

    /// Replaces the member list. Reports of former members are discarded, because replica IDs are
    /// never reused.
    package mutating func change(to members: VoterConfiguration) {
        guard members != self.members else { return }
        self.members = members
        reports = reports.filter { members.contains($0.key) }
    }

    /// Stores the newest report of each member. Reports can arrive late or more than once.
    ///
    /// - Returns: False if the report is about another cluster or is not from a member.
    @discardableResult
    package mutating func record(_ report: KeyRingReport, of member: ReplicaID) -> Bool {
        guard report.clusterID == clusterID, members.contains(member) else { return false }
        if let known = reports[member], known.edition >= report.edition { return true }
        reports[member] = report
        return true
    }

    package func report(of member: ReplicaID) -> KeyRingReport? { reports[member] }

    /// Whether keys may be wrapped under `epoch` from now on.
    package func isHeldByMajority(_ epoch: WrapEpoch) -> Bool {
        let quorum = JointQuorum(incoming: members.voters, outgoing: members.outgoingVoters)
        return quorum.outcome { holds(epoch, $0) } == .won
    }

    /// Returns the members that have not yet received `epoch`.
    package func lacking(_ epoch: WrapEpoch) -> [ReplicaID] {
        members.members.filter { !holds(epoch, $0) }
    }

    /// Returns the members that may still be able to unwrap keys from epochs up to and including
    /// `number`.
    package func holding(through number: UInt32) -> [ReplicaID] {
        members.members.filter { (reports[$0]?.floor ?? 0) <= number }
    }

    /// Returns the members that may still need log entries from before the re-wrap under `epoch`.
    package func behind(rewrapUnder epoch: UInt32) -> [ReplicaID] {
        members.members.filter { (reports[$0]?.edition.rewrapEpoch ?? 0) < epoch }
    }

    private func holds(_ epoch: WrapEpoch, _ member: ReplicaID) -> Bool {
        reports[member]?.epochs.contains(epoch) ?? false
    }
}
