package import Encryption
package import Primitives
package import Raft

/// What each node's copy of the cluster's ring holds, as it last said: from that alone follows when
/// an epoch may be used, and when one that was dropped is gone (architecture 2.6).
///
/// **Used** once a majority of the key partition's voters holds it. Whoever leads next was elected
/// by one of them, and whoever joins takes the whole ring over, so what was wrapped under it can
/// always be opened. **Gone** once every member has dropped it, learners too: one copy is enough to
/// unwrap a destroyed key.
package struct RingCensus: Sendable {
    private let clusterID: [UInt8]
    /// Of the key partition, as this node's rows have them.
    package private(set) var members: VoterConfiguration
    private var reports: [ReplicaID: RingReport] = [:]

    /// - Parameter clusterID: Whose ring it is: what is said of another one does not count.
    package init(of clusterID: [UInt8], members: VoterConfiguration = VoterConfiguration()) {
        self.clusterID = clusterID
        self.members = members
    }

    /// The members are these from now on. What others said is forgotten: their IDs never come back.
    package mutating func change(to members: VoterConfiguration) {
        guard members != self.members else { return }
        self.members = members
        reports = reports.filter { members.contains($0.key) }
    }

    /// Reports may come late or twice: the newest of each member counts.
    ///
    /// - Returns: false for one that does not count at all.
    @discardableResult
    package mutating func note(_ report: RingReport, of member: ReplicaID) -> Bool {
        guard report.clusterID == clusterID, members.contains(member) else { return false }
        if let known = reports[member], known.edition >= report.edition { return true }
        reports[member] = report
        return true
    }

    package func report(of member: ReplicaID) -> RingReport? { reports[member] }

    /// Whether keys may be wrapped under `epoch` from now on.
    package func isHeldByMajority(_ epoch: WrapEpoch) -> Bool {
        let quorum = JointQuorum(incoming: members.voters, outgoing: members.outgoingVoters)
        return quorum.outcome { holds(epoch, $0) } == .won
    }

    /// Who has yet to take the ring over.
    package func lacking(_ epoch: WrapEpoch) -> [ReplicaID] {
        members.members.filter { !holds(epoch, $0) }
    }

    /// Members that may still open what was wrapped under epochs numbered up to `number`.
    package func holding(through number: UInt32) -> [ReplicaID] {
        members.members.filter { (reports[$0]?.floor ?? 0) <= number }
    }

    /// Members that may still need records from before the restatement under an epoch.
    package func behind(restatementUnder epoch: UInt32) -> [ReplicaID] {
        members.members.filter { (reports[$0]?.edition.restated ?? 0) < epoch }
    }

    private func holds(_ epoch: WrapEpoch, _ member: ReplicaID) -> Bool {
        reports[member]?.epochs.contains(epoch) ?? false
    }
}
