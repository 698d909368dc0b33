package import Homeserver
package import Primitives

extension ClusterStatus {
    /// Returns why leader balancing may give this node no partition, or nil if a healthy node in
    /// its position soon leads one. The rules follow `LeaderPlanner` and its inputs.
    package func leadershipExemption(_ topology: Topology, at time: WallTime) -> String? {
        let voting = groups.filter { $0.voters.contains(own) }
        guard !voting.isEmpty else { return "it is a learner" }
        guard topology.member(own)?.isDraining != true else { return "it is drained" }
        guard time >= topology.balancingPausedUntil else {
            return "`warbler cluster transfer-leadership` has paused leader balancing"
        }
        guard topology.effectivePolicy == nil else {
            let region = topology.region(of: own)
            let local = voting.filter { topology.region(of: $0.partition) == region }
            let rivals = Set(local.flatMap(\.voters)).count { topology.region(of: $0) == region }
            return local.count >= max(1, rivals)
                ? nil : "the placement policy leaves too few partitions for its region"
        }
        let canAllLead = nodes.allSatisfy { node in
            node.id == own || node.votes == 0
                || (isUp(node.id) && node.space == .enough
                    && topology.member(node.id)?.isDraining != true)
        }
        return canAllLead ? nil : "leaders are not balanced while another voter cannot lead"
    }
}
