package import Primitives

/// A queue of files to transfer, in which files that fail do not hold up the others.
///
/// The file that was added last comes first, so urgent files overtake a running round.
package struct TransferQueue<File: Hashable & Sendable>: Sendable {
    private var waiting: [File] = []
    /// The time from which each file that has failed may be tried again.
    private var retryTimes: [File: MonotonicTime] = [:]

    package init() {}

    package var count: Int { waiting.count }
    package var isEmpty: Bool { waiting.isEmpty }

    package mutating func add(_ files: some Sequence<File>) { waiting += files }

    /// Removes and returns the next file. Files that are not due are left to a later round.
    package mutating func next(at now: MonotonicTime) -> File? {
        while let file = waiting.popLast() {
            if retryTimes[file] ?? .zero <= now { return file }
        }
        return nil
    }

    package mutating func recordFailure(of file: File, retryAt time: MonotonicTime) {
        retryTimes[file] = time
    }

    package mutating func forgetFailure(of file: File) { retryTimes[file] = nil }

    package func hasFailed(_ file: File) -> Bool { retryTimes[file] != nil }

    /// Returns the files that have not failed, and then the others in the order of their retries.
    package func ordered(_ files: [File]) -> [File] {
        files.sorted { (retryTimes[$0] ?? .zero) < (retryTimes[$1] ?? .zero) }
    }
}
