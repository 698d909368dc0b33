import Media
import Testing

/// Tests of the deadline of sandboxed child processes.
@Suite("Sandboxed child processes")
struct ChildProcessTests {
    /// Runs a program that prints "done", closes its output and exits after `seconds`.
    private func run(exitingAfter seconds: Double, deadlineMilliseconds: UInt64) throws -> [UInt8] {
        try ChildProcess.run(
            ["/bin/bash", "-c", "printf done; exec /bin/sleep \(seconds) >&-"],
            in: Sandbox(programs: ["/bin/bash", "/bin/sleep"], protecting: []),
            environment: [],
            milliseconds: deadlineMilliseconds,
            bytesMax: 4,
            feeding: { [] }
        )
    }

    @Test("A program that closes its output but does not exit is killed at the deadline")
    func closedOutput() throws {
        #expect(try run(exitingAfter: 0.05, deadlineMilliseconds: 30_000) == Array("done".utf8))
        let error = #expect(throws: (any Error).self) {
            try run(exitingAfter: 30, deadlineMilliseconds: 300)
        }
        #expect(error.map { "\($0)" } == "the program timed out")
    }
}
