import AdminProtocol
import ArgumentParser
import BackupFormat
import Platform
import Primitives

struct BackupFetchFiles: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fetch-files",
        abstract: "Download the uploaded files that this node lacks from a backup.",
        discussion: """
            After a restore from an rclone remote, the node does this by itself. Run this command to \
            give it another source or new credentials, or to look for lost files in a backup. The \
            download runs in the background, and `warbler status` shows its progress. The node \
            deletes the credentials when it has finished.
            """
    )

    @Argument(help: "The backup targets to try, in order. Defaults to those in the recovery file.")
    var targets: [String] = []
    @Option(
        help: ArgumentHelp(
            "Read versioned S3 buckets as they were at this time.",
            valueName: "time"
        ),
        transform: { try RestoreOptions.pastTime($0) }
    )
    var asOf: WallTime?
    @Flag(help: "Stop the download. The files that have not arrived then count as lost.")
    var cancel = false
    @OptionGroup var recovery: RecoveryOption
    @OptionGroup var node: NodeOptions

    func run() throws {
        let request = cancel ? FetchFilesRequest(sources: []) : try makeRequest()
        node.show(try node.call(\.backupFetchFiles, request))
    }

    private func makeRequest() throws -> FetchFilesRequest {
        let file = try recovery.readExisting()
        let given = targets.map { RecoveryFile.remote(of: $0) == nil ? fullPath($0) : $0 }
        let names = given.isEmpty ? file.targets : given
        guard !names.isEmpty else {
            throw ValidationError("The recovery file lists no backup target. Specify a target.")
        }
        do {
            return FetchFilesRequest(
                sources: try names.map(file.fileSource),
                asOf: asOf.map { Int64($0.milliseconds) }
            )
        } catch { throw Outcome.fail("\(error)", Outcome.refused) }
    }
}
