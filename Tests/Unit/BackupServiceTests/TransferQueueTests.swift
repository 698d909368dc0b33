import BackupService
import Primitives
import Testing

@Suite("TransferQueue")
struct TransferQueueTests {
    private let later = MonotonicTime.zero.adding(milliseconds: 1_000)

    /// Returns the files that a round tries at a time.
    private func round(of queue: TransferQueue<String>, at now: MonotonicTime) -> [String] {
        var (queue, files) = (queue, [String]())
        while let file = queue.next(at: now) { files.append(file) }
        return files
    }

    @Test("A round skips a failed file until its retry time, or until the failure is forgotten")
    func retries() {
        var queue = TransferQueue<String>()
        queue.add(["a", "b"])
        queue.add(["urgent"])
        queue.recordFailure(of: "b", retryAt: later)
        #expect(round(of: queue, at: .zero) == ["urgent", "a"])
        #expect(round(of: queue, at: later) == ["urgent", "b", "a"])
        queue.forgetFailure(of: "b")
        #expect(round(of: queue, at: .zero) == ["urgent", "b", "a"])
    }

    @Test("The file that failed most recently is ordered last")
    func order() {
        var queue = TransferQueue<String>()
        queue.recordFailure(of: "a", retryAt: later.adding(milliseconds: 1))
        queue.recordFailure(of: "b", retryAt: later)
        #expect(queue.ordered(["a", "b", "c"]) == ["c", "b", "a"])
        #expect(queue.hasFailed("a") && !queue.hasFailed("c"))
    }
}
