import ArchiveFormat
import Commands
import Homeserver
import MatrixModel
import NodeStorage
import Platform
import Primitives

/// A bounded queue of an import's writes. The writes to one partition run in order, and different
/// partitions run concurrently. Use it from one dedicated thread.
struct ImportPipeline {
    private static let pendingMax = 64
    /// The attempts for one command. A slow disk must not fail an import of several hours.
    private static let attemptsMax = 20

    /// Nil for a check, which discards all writes.
    private let commands: CommandClient?
    private let disk: DiskReserve
    private(set) var commandCount = 0
    private var pending: [Task<Void, any Error>] = []
    private var latest: [PartitionID: Task<Void, any Error>] = [:]

    init(_ commands: CommandClient?, _ disk: DiskReserve) {
        self.commands = commands
        self.disk = disk
    }

    /// Queues a command. It blocks while the queue is full, and throws the error of an earlier write.
    ///
    /// - Parameter location: The place in the archive that an error names.
    /// - Parameter completion: Runs after the commit, and before the partition's next write.
    mutating func submit(
        _ action: Command.Action,
        to partition: PartitionID,
        from location: String,
        completion: @escaping @Sendable (CommandResult) async throws -> Void = { _ in }
    ) throws {
        commandCount += 1
        guard let commands else { return }
        guard disk.hasSpaceForUploads else {
            throw ArchiveFailure("\(location): \(MatrixError.storageFull.message)")
        }
        try wait(leaving: Self.pendingMax - 1)
        // A detached task does not inherit the audit entry of the admin command.
        let task = Task.detached { [previous = latest[partition]] in
            try await previous?.value
            do {
                try await completion(Self.commit(action, in: partition, through: commands))
            } catch {
                throw ArchiveFailure(
                    "\(location): \((error as? MatrixError)?.message ?? "\(error)")"
                )
            }
        }
        latest[partition] = task
        pending.append(task)
    }

    /// Blocks until at most `count` writes are pending.
    mutating func wait(leaving count: Int = 0) throws {
        while pending.count > count {
            try blocking { [task = pending.removeFirst()] in try await task.value }
        }
    }

    private static func commit(
        _ action: Command.Action,
        in partition: PartitionID,
        through commands: CommandClient
    ) async throws(MatrixError) -> CommandResult {
        let command = commands.command(for: action)
        for _ in 1..<attemptsMax {
            do { return try await commands.perform(command, in: partition) } catch {
                guard error.status == 503, error != .storageFull else { throw error }
            }
        }
        return try await commands.perform(command, in: partition)
    }
}
