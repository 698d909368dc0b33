import Homeserver
package import Platform
import Primitives
import Projections
import Queries
import Synchronization

/// The job that completes the index of references to files, on the leader of each data partition.
///
/// After an upgrade, it first searches the existing content. Once all partitions have been searched,
/// it settles the references that no gateway could settle: those of the search, of imports, of
/// delayed events and of events that the server creates. No file is attached before then, so a reader
/// never loses access because a reference is still missing.
package final class FileIndexer: Sendable {
    /// The approximate number of references in one command.
    private static let batchSize = 500

    private let commands: CommandClient
    private let leadership: Leadership
    /// The position at which each partition last had no work. Only a new entry can add work.
    private let idleAt = Mutex<[PartitionID: LogIndex]>([:])
    private var reading: ReadService { commands.reading }

    package init(_ commands: CommandClient, _ leadership: Leadership) {
        (self.commands, self.leadership) = (commands, leadership)
    }

    package var job: Job { Job("file-references", every: .seconds(1), work: step) }

    private func step(_ run: JobRun) {
        guard commands.node.featureLevel.indexesFiles else { return }
        let led = changedPartitions()
        for partition in led { run.attempt { try search(partition, run) } }
        for partition in led { run.attempt { try settle(partition, run) } }
    }

    private func changedPartitions() -> [PartitionID] {
        let (view, idleAt) = (reading.localView(), idleAt.withLock { $0 })
        return leadership.partitions.filter {
            reading.map.isData($0) && idleAt[$0] != view.fileIndexPosition(of: $0)
        }
    }

    private func search(_ partition: PartitionID, _ run: JobRun) throws {
        while try reading.localView().fileIndexProgress(of: partition) != .complete,
            !run.isCancelled, leadership.leads(partition)
        {
            let view = try commands.waiting { [self] in try await reading.latest(in: partition) }
            // All entries after the first progress were decided at a level with the index.
            guard let progress = try view.fileIndexProgress(of: partition) else {
                try submit([], .rooms(from: "", .zero), to: partition)
                continue
            }
            let (references, next) = try view.earlierReferences(in: partition, from: progress)
            try submit(references, next, to: partition)
        }
    }

    private func settle(_ partition: PartitionID, _ run: JobRun) throws {
        var last: UnsettledReference?
        while !run.isCancelled, leadership.leads(partition) {
            let view = reading.localView()
            let batch = try view.unsettledReferences(
                in: partition,
                after: last,
                limit: Self.batchSize
            )
            if batch.isEmpty, last == nil, try view.fileIndexProgress(of: partition) == .complete {
                idleAt.withLock { $0[partition] = view.fileIndexPosition(of: partition) }
            }
            guard !batch.isEmpty, try view.isFileIndexComplete() else { return }
            last = batch.last
            let files = try commands.waiting { [self] in
                try await commands.settle(
                    batch.map { ($0.author, $0.file, $0.referrer) },
                    in: partition
                )
            }
            let changed = zip(batch, files).filter { $0.file != $1 }
                .map { FilesReferenced(referrer: $0.referrer, author: $0.author, files: [$1]) }
            if !changed.isEmpty { try submit(changed, nil, to: partition) }
        }
    }

    /// Stores references in entries of a limited size, the last of which also stores the progress.
    private func submit(
        _ references: [FilesReferenced],
        _ progress: FileIndexProgress?,
        to partition: PartitionID
    ) throws {
        var rest = references[...]
        repeat {
            var (batch, count) = ([FilesReferenced](), 0)
            while count < Self.batchSize, let next = rest.popFirst() {
                batch.append(next)
                count += next.files.count
            }
            let command = IndexFiles(references: batch, progress: rest.isEmpty ? progress : nil)
            _ = try commands.waiting { [self] in
                try await commands.perform(.indexFiles(command), in: partition)
            }
        } while !rest.isEmpty
    }
}
