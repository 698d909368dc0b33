package import AdminProtocol
package import HTTPService
package import MultiRaft
package import Partitions
import Primitives
import Synchronization

/// Whether the node should be sent traffic, and why not.
package final class Health: Sendable {
    package enum Reason: String, Sendable, CaseIterable {
        /// The log's newest records are being folded.
        case replaying
        /// Most partitions have no leader that this node could ask.
        case noQuorum = "no_quorum"
        /// The storage failed; the node is about to end.
        case faulty = "storage_failure"
        /// Less than the reserve is left of the disk: writes are refused.
        case outOfSpace = "out_of_space"
        /// Stopping: requests under way are finished, new ones refused.
        case draining
    }

    private struct State: Sendable {
        var reasons: [Reason] = [.replaying]
        var replay: (@Sendable () -> ReplayProgress)?
        var faults: (@Sendable () -> [PartitionFault])?
    }
    private let state = Mutex(State())

    package init() {}

    package func add(_ reason: Reason) {
        state.withLock { if !$0.reasons.contains(reason) { $0.reasons.append(reason) } }
    }
    package func remove(_ reason: Reason) {
        state.withLock { $0.reasons.removeAll { $0 == reason } }
    }

    /// Who can tell how far the replay is, once that is known.
    package func follow(_ replay: @escaping @Sendable () -> ReplayProgress) {
        state.withLock { $0.replay = replay }
    }

    /// Who can tell which partitions are out of service. The node is ready without them.
    package func follow(faults: @escaping @Sendable () -> [PartitionFault]) {
        state.withLock { $0.faults = faults }
    }

    package var faults: [PartitionFault] { state.withLock { $0.faults }.map { $0() } ?? [] }

    package var reasons: [Reason] {
        let reasons = state.withLock { $0.reasons }
        // What a start cannot fold then, the others have not confirmed.
        return reasons.contains(.noQuorum) ? reasons.filter { $0 != .replaying } : reasons
    }
    package var isReady: Bool { reasons.isEmpty }
    /// Zeros while nobody knows.
    package var replay: ReplayProgress {
        state.withLock { $0.replay }.map { $0() } ?? ReplayProgress()
    }

    /// `{"ready":false,"reasons":["replaying"],"replay":{"entries":90,"entries_remaining":12}}`
    package var report: AdminValue {
        let reasons = self.reasons
        var members: [AdminValue.Member] = [
            .init("ready", .bool(reasons.isEmpty)),
            .init("reasons", .array(reasons.map { .string($0.rawValue) })),
        ]
        if reasons.contains(.replaying) {
            let replay = self.replay
            members.append(
                .init(
                    "replay",
                    [
                        "entries": .integer(Int64(replay.entries)),
                        "entries_remaining": .integer(Int64(replay.left)),
                    ]
                )
            )
        }
        if reasons.contains(.noQuorum) {
            members.append(.init("hint", .string(Self.noQuorumHint)))
        }
        if reasons.contains(.outOfSpace) {
            members.append(.init("hint", .string(Self.lowDiskSpaceHint)))
        }
        let faults = self.faults
        if !faults.isEmpty {
            members.append(.init("unavailable_partitions", .array(faults.map(Self.describe))))
        }
        return .object(members)
    }

    private static let lowDiskSpaceHint =
        "The disk is nearly full, so writes are rejected. Free space on the file system that "
        + "contains the data directory."
    private static let noQuorumHint =
        "This node has no quorum: it cannot reach a majority of the voters. Run "
        + "`warbler cluster status` to see which nodes are down."

    /// What whoever asked for something is told that no node can do alone.
    package static let withoutQuorum = AdminFailure(code: "E-CLUSTER-QUORUM", message: noQuorumHint)

    private static func describe(_ fault: PartitionFault) -> AdminValue {
        let failure = StartFailure(fault)
        return [
            "partition": .string(fault.partition.description), "code": .string(failure.code),
            "reason": .string(failure.message),
        ]
    }

    package var answer: HTTPResponse {
        let isReady = self.isReady
        var response = HTTPResponse(
            status: isReady ? 200 : 503,
            json: Array(report.json().utf8)
        )
        if !isReady { response.headers.append(HTTPHeader("Retry-After", "2")) }
        return response
    }
}
