import AdminProtocol
import ClusterReports
package import Logging
package import MessageLog
import MultiRaft
package import NodeStorage
import Observability
import Partitions
package import Platform
package import Primitives
import Synchronization

/// A monitor that compares the audit log across nodes. An attacker with one node's root key can
/// forge that node's disk with valid checksums, but cannot forge the disks of the other nodes.
package final class AuditDivergenceMonitor: Sendable {
    private static let pauseSeconds = 2
    /// The whole log is scanned again once a day.
    private static let stepsPerScan = 86_400 / pauseSeconds

    enum Finding: Hashable {
        case rows(line: UInt64)
        case outvoted
        /// The node started with fewer entries than it had reported and detected no loss.
        /// Replication has since restored the entries.
        case truncated
        /// Equally many nodes hold each version.
        case disputed

        func text(_ name: String) -> String {
            switch self {
            case .rows(let line):
                "the audit log in the state store of \(name) differs from its Raft log, "
                    + "starting at audit entry \(line)"
            case .truncated: "\(name) started with a truncated audit log"
            case .outvoted: "the audit log of \(name) differs from that of the other nodes"
            case .disputed: "the audit log of \(name) differs from that of this node"
            }
        }
    }

    struct DivergenceResult {
        var findings: [NodeID: Finding] = [:]
        /// The nodes that had the same audit log as this node when last compared, including this node.
        var matching: [NodeID] = []
    }

    private struct Work {
        var scanner = AuditLogScanner()
        var start = AuditDigestReport.Start(number: 0, found: .zero)
        var steps = 0
        /// Reports from other nodes about log entries that this node has not scanned yet.
        var waiting: [NodeID: AuditDigestReport] = [:]
        var isSame: [NodeID: Bool] = [:]
    }

    private let work = Mutex(Work())
    private let received = Mutex<[NodeID: AuditDigestReport]>([:])
    /// Whether each node started with a truncated log. The value holds until that node's next
    /// start.
    private let truncated = Mutex<[NodeID: Bool]>([:])
    private let last = Mutex(DivergenceResult())

    var result: DivergenceResult { last.withLock { $0 } }

    /// Returns whether most nodes have another audit log than this one, and thus another history.
    package func isOutvoted(_ node: NodeID) -> Bool { result.findings[node] == .outvoted }

    /// Starts to receive the digests of other nodes.
    package init(_ links: ClusterLinks) {
        links.handle(AuditDigestReport.self) { [self] in receive($0, from: $1) }
    }

    private func receive(_ report: AuditDigestReport, from node: NodeID) {
        guard let before = received.withLock({ $0.updateValue(report, forKey: node) }),
            before.start != report.start
        else { return }
        truncated.withLock {
            $0[node] = report.start.found > .zero && report.start.found < before.index
        }
    }

    /// Records the length of the audit partition's log at startup.
    ///
    /// - Parameter watermark: The watermark of the data found at startup, before other nodes added
    ///   to it.
    package func noteStart(_ watermark: DurabilityWatermark) {
        let found = watermark.expectation(for: .audit).lastIndex
        work.withLock {
            $0.start = AuditDigestReport.Start(number: watermark.bootEpoch, found: found)
        }
    }

    /// Returns the job that scans this node's audit log and compares it with the peers' reports.
    package func job(_ node: RocksNode, _ links: ClusterLinks, _ logger: Logger) -> Job {
        Job("audit-comparison", every: .seconds(Self.pauseSeconds), stopTimeout: nil) { [self] _ in
            try work.withLock { try compare(&$0, node, links, logger) }
        }
    }

    private func compare(
        _ work: inout Work,
        _ node: RocksNode,
        _ links: ClusterLinks,
        _ logger: Logger
    ) throws {
        guard let own = try work.scanner.step(node, since: work.start) else { return }
        let others = links.reachable.map(\.node)
        links.broadcast(own)
        var reports = received.withLock { $0 }.filter { others.contains($0.key) }
        for (other, newest) in reports {
            for report in [work.waiting[other] ?? newest, newest] {
                if let root = work.scanner.root(at: report.index) {
                    work.isSame[other] = root == report.root
                }
            }
            if (work.waiting[other]?.index ?? .zero) <= own.index { work.waiting[other] = newest }
        }
        let differing = others.filter { work.isSame[$0] == false }
        var now = DivergenceResult(
            matching: [node.number] + others.filter { work.isSame[$0] == true }
        )
        if differing.count > now.matching.count {
            now.findings[node.number] = .outvoted
        } else {
            let finding: Finding = differing.count < now.matching.count ? .outvoted : .disputed
            for other in differing { now.findings[other] = finding }
        }
        for other in others where truncated.withLock({ $0[other] == true }) {
            now.findings[other] = .truncated
        }
        reports[node.number] = own
        for (id, report) in reports where report.firstMismatch > 0 {
            now.findings[id] = .rows(line: report.firstMismatch)
        }
        for (id, finding) in now.findings where result.findings[id] != finding {
            logger.log(
                .critical,
                "audit log divergence detected",
                [.code: LogValue(.auditDiverged), .reason: LogValue(finding.text("node \(id)"))]
            )
        }
        last.withLock { $0 = now }
        work.steps += 1
        if work.steps.isMultiple(of: Self.stepsPerScan) { work.scanner = AuditLogScanner() }
    }
}

extension ClusterView {
    /// Returns the result of comparing the audit logs, or nil if there is no result yet.
    func auditVerification(
        _ nodes: [KnownNode],
        _ status: ClusterStatus
    ) -> ClusterStatusResponse.AuditVerification? {
        let result = auditMonitor.result
        let diverged = nodes.contains { result.findings[$0.id] != nil }
        guard diverged || !result.matching.isEmpty else { return nil }
        return ClusterStatusResponse.AuditVerification(
            diverged: diverged,
            matchingNodes: Int64(result.matching.count(where: status.isUp)),
            totalNodes: Int64(nodes.count)
        )
    }

    /// Returns the audit log status for `warbler cluster status`, with advice if there is a
    /// divergence.
    func auditLogStatus(
        _ nodes: [KnownNode],
        _ status: ClusterStatus
    ) -> (text: String, advice: String?) {
        let result = auditMonitor.result
        let found = nodes.compactMap { node in result.findings[node.id].map { (node.name, $0) } }
        guard let (name, first) = found.first else {
            // Nothing is known about the present copy of a node that is down.
            let count = result.matching.count(where: status.isUp)
            let text = "identical on \(count) of \(nodes.count) nodes"
            return (result.matching.isEmpty ? "not verified yet" : text, nil)
        }
        let advice =
            nodes.count > 1 && first != .disputed
            ? "Keep a copy of the disk of \(name) as evidence, then run `warbler cluster "
                + "remove \(name)`"
            : "Keep copies of the disks as evidence, then run `warbler audit verify` on a "
                + "witness machine"
        return (found.map { $1.text($0) }.joined(separator: "; "), advice + " (E-AUDIT-DIVERGED)")
    }
}
