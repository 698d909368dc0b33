package import Homeserver
import MatrixModel
import Primitives
import Queries

/// Checks the references to files in the content of commands.
extension CommandClient {
    /// The maximum number of references in one command.
    private static let referencesMax = 10_000

    /// Returns whether an action refers to files, so that only `perform` may submit it.
    package func refersToFiles(_ action: Command.Action) -> Bool { !mentions(in: action).isEmpty }

    private func mentions(in action: Command.Action) -> [(author: UserID, file: FileMention)] {
        action.fileMentions(on: ServerName(trusted: reading.settings.serverName))
    }

    /// Returns a command with the standing of its references.
    ///
    /// A file's partition that is unavailable does not fail the command. Its references then stay
    /// unsettled, and `FileIndexer` settles them later.
    func checkingFiles(
        _ command: Command,
        in partition: PartitionID
    ) async throws(MatrixError) -> Command {
        let mentions = mentions(in: command.action)
        guard !mentions.isEmpty, node.featureLevel.indexesFiles else { return command }
        guard mentions.count <= Self.referencesMax else {
            throw .tooLarge("A request must not refer to more than \(Self.referencesMax) files")
        }
        var command = command
        let references = mentions.map { ($0.author, $0.file, nil as FileReferrer?) }
        command.files = (try? await settle(references, in: partition)) ?? []
        return command
    }

    /// Returns the mentions of some references with their new standing, after it has listed
    /// `partition` for their files.
    func settle(
        _ references: [(author: UserID, file: FileMention, referrer: FileReferrer?)],
        in partition: PartitionID
    ) async throws -> [FileMention] {
        let user = Self.caller.get()?.user
        let verdicts = try await reading.verdicts(on: references, in: partition, for: user)
        var files = zip(references, verdicts).map {
            FileMention(mediaID: $0.file.mediaID, use: $0.file.use, standing: $1.standing)
        }
        for case (let home?, let indexes) in Dictionary(
            grouping: files.indices,
            by: { verdicts[$0].listIn }
        ) {
            let ids = Set(indexes.map { files[$0].mediaID }).sorted()
            let listing = ListFileUse(FileUseListed(mediaIDs: ids, partition: partition))
            do {
                _ = try await AuditScope.recording(nil) {
                    try await self.perform(.listFileUse(listing), in: home)
                }
            } catch {
                for index in indexes { files[index].standing = .accepted }
            }
        }
        return files
    }
}
