import Dispatch
package import Logging
package import MessageLog
import MultiRaft
import Observability
import Partitions
import Primitives
import Synchronization

/// Nodes compare their records. Whoever has a node's root key can write what they like on its disk, with every checksum
/// right; but not on the disks of the others.
package final class RecordWatch: Sendable {
    private static let pauseSeconds = 2
    /// All is read again once a day.
    private static let stepsPerWalk = 86_400 / pauseSeconds

    enum Finding: Hashable {
        case rows(line: UInt64)
        case outvoted
        /// It started with less than it had told of, and saw nothing wrong. Replication has made up for it since.
        case cutOff
        /// As many say the one as the other.
        case disputed

        func text(_ name: String) -> String {
            switch self {
            case .rows(let line):
                "the audit log in the state store of \(name) differs from its Raft log, "
                    + "starting at audit entry \(line)"
            case .cutOff: "\(name) started with a truncated audit log"
            case .outvoted: "the audit log of \(name) differs from that of the other nodes"
            case .disputed: "the audit log of \(name) differs from that of this node"
            }
        }
    }

    struct Verdict {
        var findings: [NodeID: Finding] = [:]
        /// Nodes that are known to have the same as this one, with it.
        var alike = 0
    }

    private struct Work {
        var walk = RecordWalk()
        var start = RecordHeld.Start(number: 0, found: .zero)
        var steps = 0
        /// What others said of records that are not read here yet.
        var waiting: [NodeID: RecordHeld] = [:]
        var isSame: [NodeID: Bool] = [:]
    }

    private let work = Mutex(Work())
    private let heard = Mutex<[NodeID: RecordHeld]>([:])
    /// Until their next start.
    private let cutOff = Mutex<[NodeID: Bool]>([:])
    private let last = Mutex(Verdict())
    private let queue = DispatchQueue(label: "wbl-record-watch", qos: .utility)
    private let isOver = Atomic(false)

    var verdict: Verdict { last.withLock { $0 } }

    func hear(_ word: RecordHeld, from node: NodeID) {
        guard let before = heard.withLock({ $0.updateValue(word, forKey: node) }),
            before.start != word.start
        else { return }
        cutOff.withLock { $0[node] = word.start.found > .zero && word.start.found < before.index }
    }

    /// - Parameter mark: Of what this start has found, before other nodes added to it.
    package func noteStart(_ mark: Mark) {
        let found = mark.expectation(for: .audit).lastIndex
        work.withLock { $0.start = RecordHeld.Start(number: mark.incarnation, found: found) }
    }

    package func start(
        _ node: RocksNode,
        _ links: ClusterLinks,
        _ logger: Logger,
        after seconds: Int = 0
    ) {
        queue.asyncAfter(deadline: .now() + .seconds(seconds)) { [self] in
            guard !isOver.load(ordering: .relaxed) else { return }
            work.withLock { look(&$0, node, links, logger) }
            start(node, links, logger, after: Self.pauseSeconds)
        }
    }

    package func stop() {
        isOver.store(true, ordering: .relaxed)
        queue.sync {}
    }

    private func look(
        _ work: inout Work,
        _ node: RocksNode,
        _ links: ClusterLinks,
        _ logger: Logger
    ) {
        // What cannot be read is damage, which the scrub names and others mend.
        guard let own = try? work.walk.step(node, since: work.start) else { return }
        let others = links.reachable.map(\.node)
        links.send(others.map { ($0, .recordHeld(own)) })
        var words = heard.withLock { $0 }.filter { others.contains($0.key) }
        for (other, newest) in words {
            for word in [work.waiting[other] ?? newest, newest] {
                if let root = work.walk.root(at: word.index) {
                    work.isSame[other] = root == word.root
                }
            }
            if (work.waiting[other]?.index ?? .zero) <= own.index { work.waiting[other] = newest }
        }
        let differing = others.filter { work.isSame[$0] == false }
        var now = Verdict(alike: 1 + others.count { work.isSame[$0] == true })
        if differing.count > now.alike {
            now.findings[node.number] = .outvoted
        } else {
            let finding: Finding = differing.count < now.alike ? .outvoted : .disputed
            for other in differing { now.findings[other] = finding }
        }
        for other in others where cutOff.withLock({ $0[other] == true }) {
            now.findings[other] = .cutOff
        }
        words[node.number] = own
        for (id, word) in words where word.firstMismatch > 0 {
            now.findings[id] = .rows(line: word.firstMismatch)
        }
        for (id, finding) in now.findings where verdict.findings[id] != finding {
            logger.record(
                .critical,
                "audit log divergence detected",
                [.code: "E-AUDIT-DIVERGED", .reason: LogValue(finding.text("node \(id)"))]
            )
        }
        last.withLock { $0 = now }
        work.steps += 1
        if work.steps.isMultiple(of: Self.stepsPerWalk) { work.walk = RecordWalk() }
    }
}

extension ClusterView {
    /// For `warbler cluster status`, with what to do where something is wrong.
    func record(_ nodes: [Known]) -> (text: String, advice: String?) {
        let verdict = links.record.verdict
        let found = nodes.compactMap { node in verdict.findings[node.id].map { (node.name, $0) } }
        guard let (name, first) = found.first else {
            let text = "identical on \(verdict.alike) of \(nodes.count) nodes"
            return (verdict.alike == 0 ? "not verified yet" : text, nil)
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
