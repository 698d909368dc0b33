import AdminProtocol
import ClusterService
package import Configuration
import Glibc
package import IdentityProviders
import KeyValue
package import MatrixModel
import Monitoring
import MultiRaft
package import NodeStorage
import Observability
import Platform
import Primitives
import RocksKeyValue

/// A runner for an admin command on the data of a stopped node. It prints the same lines as the
/// admin socket would send.
package struct OfflineCommand {
    private let name: String
    private let arguments: JSONValue

    package init(name: String, arguments: JSONValue) {
        self.name = name
        self.arguments = arguments
    }

    /// Runs the command, prints its reply and returns whether it succeeded.
    ///
    /// - Throws: `StartFailure` if the data directory cannot be opened, unless the caller is the CLI,
    ///   which would then show the message twice.
    package func run(_ configuration: Configuration, _ mode: StoreMode) throws -> Bool {
        do {
            print(AdminReply.result(JSONValue(encoding: try response(configuration, mode))).line)
            return true
        } catch {
            print(AdminReply.failure(.converting(error, health: Health(), isCut: false)).line)
            if error is StartFailure, getenv("WARBLER_REPLY_ONLY") == nil { throw error }
            return false
        }
    }

    private func response(_ configuration: Configuration, _ mode: StoreMode) throws -> any Encodable
    {
        guard name != MigrationRequest.command else {
            return try DirectoryMigration(configuration).run(arguments.decode(), report: writeError)
        }
        let directory = configuration.data.directory
        // Check first, because opening the stores would create them.
        guard NodeFiles.hasLog(directory) || RecoveredDirectory.isPending(in: directory) else {
            throw StartFailure(
                .diskCorrupt,
                "The data directory \(directory) contains no log. Check `data.directory` and that the "
                    + "disk is mounted. Nothing was changed."
            )
        }
        let logger = try NodeLog(configuration, isServing: false).logger
        let files: NodeFiles
        do {
            try NodeFiles.claim(configuration, mode)
            files = try NodeFiles(
                configuration,
                for: .readOnly,
                infoLog: { _, _ in },
                backgroundError: { _ in }
            )
        } catch { throw StartFailure(error) }
        defer { try? files.close() }
        let request = AdminRequest(command: name, arguments: arguments)
        let progress: (JSONValue) -> Void = { print(AdminReply.progress($0).line) }
        if request.matches(\.logVerify) {
            return try verify(files, arguments.decode(), progress)
        } else if request.matches(\.logInspect) {
            return try tools(files, files.log).inspect(arguments.decode())
        } else if request.matches(\.logAcceptLoss) {
            return try LossAcceptance(files: files, logger: logger).run(
                arguments.decode(),
                progress
            )
        } else if request.matches(\.rebuild) {
            return try RebuildCheck(files).run(configuration, progress)
        }
        throw AdminFailure.unknownCommand(name)
    }

    /// Runs `ldap.check` without a data directory and returns whether the LDAP server responded.
    package static func checkLDAP(_ settings: LDAPSettings) -> Bool {
        let directory = LDAPDirectory(settings)
        defer { directory.stop() }
        do {
            try blocking { try await directory.check() }
            print(AdminReply.result([:]).line)
            return true
        } catch {
            print(
                AdminReply.failure(AdminFailure(.ldapUnreachable, "\(error)"))
                    .line
            )
            return false
        }
    }

    private func tools(
        _ files: NodeFiles,
        _ log: RocksKeyValueStore
    ) -> LogTools<RocksKeyValueStore, RocksKeyValueStore> {
        LogTools(
            recovery: LogRecovery(
                log: log,
                rows: files.state,
                watermark: files.watermark.found,
                release: BuildInfo.release
            )
        )
    }

    /// Verifies the log. RocksDB returns nothing after a corrupt byte, so if entries are missing,
    /// the function identifies them in a salvaged copy that skips the corruption.
    private func verify(
        _ files: NodeFiles,
        _ request: LogVerifyRequest,
        _ progress: (JSONValue) -> Void
    ) throws(AdminFailure) -> LogVerifyResponse {
        if let found = try? tools(files, files.log).verify(request, progress), found.corrupt.isEmpty
        {
            return found
        }
        let copy = try files.salvagedLog()
        // Releasing the copy deletes its files, and the code below holds only its store.
        defer { withExtendedLifetime(copy) {} }
        return try tools(files, copy.store).verify(request, progress, corruption: copy.corruptFiles)
    }
}
