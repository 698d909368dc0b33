package import KeyValue
package import MessageLog
package import Partitions
package import Primitives

/// A node without threads: whoever holds it says when each of its loops takes a step, and in what time.
/// It runs the very code that threads run, so a simulation can hold many, crash them between any two
/// steps, and replay all of it from a seed.
///
/// Nothing of `Node` that blocks may be called here.
package final class SteppedNode<Store: KeyValueStore> {
    package let node: Node<Store>
    package let findings: [LogFinding]
    private var host: HostLoop
    private var storage = StorageOrder()
    private var liveness: LivenessLoop
    private var heard: [LivenessInput] = []
    private var items: [HostLoop.Item] = []
    private var batches: [LogBatch] = []

    /// Recovers what is stored and opens a replica of every partition.
    ///
    /// - Parameter serving: Called once, from a pass, when the node serves all partitions.
    package init(
        _ node: Node<Store>,
        mark: Mark?,
        willBegin: ([MarkEntry]) throws -> Void = { _ in },
        serving: @escaping @Sendable (Result<Void, any Error>) -> Void = { _ in }
    ) throws {
        self.node = node
        let stored = try node.recover(mark: mark, willBegin: willBegin) { _ in }
        findings = stored.findings
        host = node.loop(floor: stored.floor)
        liveness = node.livenessLoop(stored)
        try node.open(stored) { _ in }
        node.whenServing { serving(Result { try node.beginServing() }) }
    }

    /// The process is gone, from one moment to the next: nobody hears of what was under way.
    package func abandon() { node.shared.abandonAll() }

    // MARK: The host

    /// When the host has something to do; `.zero` for now.
    package var due: MonotonicTime {
        node.host.inbox.isEmpty && node.catchUp.inbox.isEmpty ? host.due : .zero
    }

    /// One pass over everything that came in. Throws what would end the process.
    package func pass() throws {
        // Behind all that came since they were asked for: that may have made them useless.
        var reads: [LogRead] = []
        _ = node.catchUp.inbox.take(into: &reads, until: .zero)
        for read in reads { node.host.inbox.put(.input(read.run())) }
        items.removeAll(keepingCapacity: true)
        _ = node.host.inbox.take(into: &items, until: .zero)
        _ = try host.pass(items)
    }

    /// Every replica as it stands, by partition.
    package func pictures() -> [PartitionPicture] { host.pictures() }
    package func clusterPicture() -> ClusterPicture? { host.clusterPicture() }

    // MARK: The other nodes

    /// When the node's liveness has something to do: `.zero` for now, `.distantFuture` for never.
    package var livenessDue: MonotonicTime { node.liveness.inbox.isEmpty ? liveness.due : .zero }

    /// One pass over what other nodes said of themselves. It never waits for the host, nor the host for it.
    /// Throws what would end the process.
    package func passLiveness() throws {
        heard.removeAll(keepingCapacity: true)
        _ = node.liveness.inbox.take(into: &heard, until: .zero)
        try liveness.pass(heard)
    }

    /// Whom this node takes to be alive.
    package var supported: [NodeID] { liveness.supported }

    // MARK: The storage

    /// The next write to the log, unless there is none to do now. It is this node's only one under way.
    package func nextWrite() -> StorageWrite? {
        batches.removeAll(keepingCapacity: true)
        _ = node.storage.inbox.take(into: &batches, until: .zero)
        storage.add(batches)
        return storage.next()
    }

    /// The write is in the store, and on disk where it must be.
    ///
    /// - Returns: what the mark is to say next, if there is anything new: tell `marked` when it does.
    package func wrote(_ write: StorageWrite) -> [MarkEntry] {
        node.storage.count(write)
        return act(on: storage.wrote(write))
    }

    /// The mark is on disk.
    package func marked() -> [MarkEntry] { act(on: storage.marked()) }

    private func act(on consequence: StorageOrder.Consequence?) -> [MarkEntry] {
        guard let consequence else { return [] }
        node.host.inbox.put(.input(.logSynced(batch: consequence.synced)))
        node.liveness.diskAnswered()
        return consequence.marks
    }
}
