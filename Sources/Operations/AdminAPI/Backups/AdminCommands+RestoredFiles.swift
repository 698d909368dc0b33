import AdminProtocol
import BackupService
import Primitives

/// The command that controls the download of uploaded files after a restore.
extension AdminCommands {
    func fetchFiles(_ request: FetchFilesRequest) throws -> FetchFilesResponse {
        let asOf = request.asOf.map { WallTime(milliseconds: UInt64(clamping: $0)) }
        let sources = request.sources.isEmpty ? nil : FileSources(request.sources, asOf: asOf)
        do { try source.fileRestorer?.replace(with: sources) } catch {
            throw AdminFailure(
                .backupTarget,
                "Nothing was changed: \(error). Correct the target, or specify another one."
            )
        }
        return FetchFilesResponse(downloading: sources != nil)
    }
}
