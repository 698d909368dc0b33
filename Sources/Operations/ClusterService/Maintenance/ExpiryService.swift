package import Commands
package import Configuration
import Homeserver
package import KeyValue
package import Logging
import MatrixModel
package import MultiRaft
import Observability
import Partitions
package import Platform
import Primitives
import Projections
import Queries

/// A service that deletes expired messages, login tokens and command results in the partitions that
/// this node leads. `ExpiryPlanner` and the partition's leader make the decisions.
///
/// `@unchecked Sendable`: the mutable state is accessed only on the job's queue.
package final class ExpiryService<Store: KeyValueStore>: @unchecked Sendable {
    /// The number of rooms whose commands are in flight together.
    private static var concurrentRooms: Int { 8 }
    private static var reminderMilliseconds: UInt64 { 3_600_000 }

    private let node: Node<Store>
    private let commands: CommandClient
    private let logger: Logger
    private let intervalMilliseconds: UInt64
    /// The interval between searches for expired command results, which read a large table.
    private let resultIntervalMilliseconds: UInt64
    private let delayMilliseconds: UInt64
    private var clock = ExpiryClock()
    private var nextPass = MonotonicTime.zero
    private var nextResultSweeps: [PartitionID: MonotonicTime] = [:]
    private var nextReminder = MonotonicTime.zero

    package init(
        _ node: Node<Store>,
        _ commands: CommandClient,
        _ settings: Configuration.Testing,
        _ logger: Logger
    ) {
        self.node = node
        self.commands = commands
        self.logger = logger
        intervalMilliseconds = UInt64(settings.expiryIntervalSeconds) * 1_000
        delayMilliseconds = UInt64(settings.roomRetentionDelaySeconds) * 1_000
        resultIntervalMilliseconds = UInt64(settings.commandResultSeconds) * 1_000 / 24
    }

    /// The job that runs one pass. A failed step is left to the next pass.
    package var job: Job {
        Job("expiry", every: .milliseconds(intervalMilliseconds), work: runPass)
    }

    private func runPass(_ run: JobRun) {
        nextPass = MonotonicTime.now.adding(milliseconds: intervalMilliseconds)
        let dataPartitions = Set(node.map.all)
        let swept = node.partitions().filter(\.isLeader).map(\.partition).filter { $0 != .keys }
        let led = swept.filter(dataPartitions.contains)
        guard !swept.isEmpty else { return }
        run.attempt { try expireMessages(in: led, run) }
        for partition in swept { run.attempt { try sweep(partition, run) } }
        for partition in led { run.attempt { try endGracePeriods(in: partition) } }
        // A pass that works through a backlog uses up the interval, and the next one continues.
        run.runAgain(after: .milliseconds(max(nextPass.milliseconds(since: .now), 1_000)))
    }

    // MARK: Messages

    /// Deletes expired messages until none is left or the next pass is due. The rooms take turns,
    /// so that a large room does not delay the others.
    private func expireMessages(in partitions: [PartitionID], _ run: JobRun) throws {
        // Without a policy or a pause, a pass needs no read barrier.
        let control = node.view().reader(.control)
        guard try control.retentionPolicy() != RetentionPolicy() || control.isExpiryPaused()
        else { return }
        var rooms: [RoomID] = []
        for partition in partitions {
            run.attempt {
                rooms +=
                    try planner()?.commands(in: node.view().reader(partition)).map(\.roomID)
                    ?? []
            }
        }
        repeat {
            var unfinished: [RoomID] = []
            for start in stride(from: 0, to: rooms.count, by: Self.concurrentRooms) {
                run.attempt {
                    unfinished += try expire(rooms[start...].prefix(Self.concurrentRooms))
                }
            }
            rooms = unfinished
        } while !rooms.isEmpty && MonotonicTime.now < nextPass
    }

    /// Submits one command for each room that has expired messages, and returns those rooms.
    private func expire(_ rooms: ArraySlice<RoomID>) throws -> [RoomID] {
        guard let planner = try planner() else { return [] }
        let due = try rooms.compactMap {
            try planner.command(for: $0, in: node.view().reader(node.partition(of: $0)))
        }
        try commands.waiting { [commands, map = node.map] in
            try await withThrowingTaskGroup(of: Void.self) { group in
                for command in due {
                    let partition = map.partition(of: command.roomID)
                    group.addTask {
                        _ = try await commands.perform(.expireEvents(command), in: partition)
                    }
                }
                try await group.waitForAll()
            }
        }
        return due.map(\.roomID)
    }

    /// Deletes the originals that lifted legal holds have left, unless expiry is paused.
    private func endGracePeriods(in partition: PartitionID) throws {
        let now = clock.time(wall: commands.time, monotonic: .now)
        for command in try node.view().reader(partition).holdGraceCommands(at: now) {
            guard try planner() != nil else { return }
            try commands.waiting { [commands] in
                _ = try await commands.perform(.setHoldGrace(command), in: partition)
            }
        }
    }

    /// Returns a planner for the latest policy, or nil if expiry is paused.
    private func planner() throws -> ExpiryPlanner? {
        let now = clock.time(wall: commands.time, monotonic: .now)
        let (policy, isPaused) = try commands.waiting { [commands] in
            try await commands.reading.latestRetention()
        }
        guard isPaused else {
            return ExpiryPlanner(
                policy: policy,
                now: now,
                delayMilliseconds: delayMilliseconds,
                audit: node.view().reader(.audit)
            )
        }
        if MonotonicTime.now >= nextReminder {
            nextReminder = MonotonicTime.now.adding(milliseconds: Self.reminderMilliseconds)
            logger.log(
                .warning,
                "expiry is paused after a restore or recovery",
                [.status: LogValue("run `warbler retention resume`")]
            )
        }
        return nil
    }

    // MARK: Login tokens and command results

    private func sweep(_ partition: PartitionID, _ run: JobRun) throws {
        let includesResults = MonotonicTime.now >= nextResultSweeps[partition] ?? .zero
        let sweeps = try node.view().reader(partition)
            .sweepCommands(at: commands.time, includingResults: includesResults)
        for command in sweeps where !run.isCancelled {
            try commands.waiting { [commands] in
                _ = try await commands.perform(.sweepRows(command), in: partition)
            }
        }
        guard includesResults else { return }
        nextResultSweeps[partition] = MonotonicTime.now.adding(
            milliseconds: resultIntervalMilliseconds
        )
    }
}
