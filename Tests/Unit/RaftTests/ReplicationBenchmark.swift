import Foundation
import Primitives
import Raft
import RaftTestSupport
import Testing

/// A benchmark of the CPU time that the Raft core alone needs. It runs three voters on one thread,
/// without disk or network.
package struct ReplicationBenchmark {
    /// The amount of work done in one run and the CPU time that it took.
    package struct Result {
        /// The number of `MsgApp` and `MsgAppResp` messages processed.
        package var steps = 0
        package var entries = 0
        package var seconds = 0.0
        package var stepsPerSecond: Double { Double(steps) / seconds }
        package var entriesPerSecond: Double { Double(entries) / seconds }
    }

    private var nodes: [RaftNode<MemoryLog>]
    private var steps = 0

    package init() throws {
        let ids = (1...3).map { ReplicaID(UInt64($0)) }
        nodes = try ids.map { id in
            try RaftNode(
                settings: RaftSettings(id: id, seed: id.raw),
                hardState: nil,
                configuration: VoterConfiguration(voters: ids),
                applied: .zero,
                log: MemoryLog()
            )
        }
        nodes[0].campaign()
        settle()
    }

    /// Processes all pending work. Disk writes and applies complete immediately.
    private mutating func settle() {
        var isBusy = true
        while isBusy {
            isBusy = false
            for node in nodes.indices where nodes[node].hasReady {
                isBusy = true
                processReady(node)
            }
        }
    }

    private mutating func processReady(_ node: Int) {
        let ready = nodes[node].takeReady()
        for message in ready.messages { deliver(message) }
        if let task = ready.append {
            nodes[node].reader.write(task)
            for message in task.responses { deliver(message) }
            nodes[node].appended(task.acknowledgement)
        }
        if let task = ready.apply {
            nodes[node].applied(upTo: task.entries[task.entries.count - 1].index, bytes: task.bytes)
        }
    }

    private mutating func deliver(_ message: Message) {
        if message.kind == .append || message.kind == .appendResponse { steps += 1 }
        try? nodes[Int(message.to.raw) - 1].step(message)
    }

    /// Replicates `count` entries of 256 bytes, `batch` at a time.
    package mutating func run(entries count: Int, batch: Int) -> Result {
        let payloads = [[UInt8]](repeating: [UInt8](repeating: 7, count: 256), count: batch)
        steps = 0
        let start = cpuSeconds()
        for round in 0..<count / batch {
            _ = try? nodes[0].propose(payloads)
            settle()
            if round % 256 == 255 { compact() }
        }
        let seconds = cpuSeconds() - start
        precondition(nodes.allSatisfy { $0.commitIndex == nodes[0].last.index }, "not replicated")
        return Result(
            steps: steps,
            entries: count / batch * batch,
            seconds: seconds
        )
    }

    /// Returns the CPU time of this thread in seconds, so that other load on the machine does not
    /// distort the result.
    private func cpuSeconds() -> Double {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    private mutating func compact() {
        for node in nodes.indices {
            let index = nodes[node].appliedIndex
            nodes[node].reader.compact(to: index)
        }
    }
}

@Suite("Replication in bulk")
struct ReplicationBenchmarkTests {
    @Test(
        "Replicating a batch takes a bounded number of messages, regardless of its size",
        arguments: [1, 16, 64]
    )
    func stepsPerBatch(batch: Int) throws {
        var benchmark = try ReplicationBenchmark()
        let result = benchmark.run(entries: 4_096, batch: batch)
        let batches = result.entries / batch
        #expect(result.entries == 4_096)
        // Each of the two followers receives the entries and the new commit index, and responds to
        // both.
        #expect(result.steps >= 4 * batches)
        #expect(result.steps <= 8 * batches)
        #expect(result.seconds > 0)
    }
}
