import Homeserver
package import Platform
import Primitives
import Queries

/// The job that runs the last phase of a region's recovery, on the leader of the control partition.
package struct Reconciler: Sendable {
    /// The maximum number of commands in flight. A command with a message for a closed partition
    /// waits one second for its delivery.
    private static let concurrency = 512

    private let commands: CommandClient
    private let leadership: Leadership

    package init(_ commands: CommandClient, _ leadership: Leadership) {
        (self.commands, self.leadership) = (commands, leadership)
    }

    /// The job. Each run executes one `ReconciliationPlan`.
    package var job: Job {
        let leads: @Sendable () -> Bool = { [leadership] in leadership.leads(.control) }
        return Job("reconciliation", every: .seconds(1), on: .leader(leads), work: step)
    }

    private func step(_ run: JobRun) throws {
        let reading = commands.reading
        guard let recovery = try reading.recoveryToReconcile() else { return }
        let failure = try commands.waiting {
            await withCheckedContinuation { continuation in
                reading.prepareReconciliation { continuation.resume(returning: $0) }
            }
        }
        if let failure { throw failure }
        for stage in try reading.reconciliationStages(of: recovery) {
            try commands.waiting { try await perform(stage, run) }
        }
        run.runAgain(after: .milliseconds(200))
    }

    private func perform(_ stage: [ReconciliationPlan.Step], _ run: JobRun) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for (count, step) in stage.enumerated() {
                if count >= Self.concurrency { try await group.next() }
                guard !run.isCancelled else { throw CancellationError() }
                group.addTask { _ = try await commands.perform(step.action, in: step.partition) }
            }
            try await group.waitForAll()
        }
    }
}
