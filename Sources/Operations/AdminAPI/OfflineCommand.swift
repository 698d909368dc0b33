import AdminProtocol
package import Configuration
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

    /// Runs the command and returns whether it succeeded.
    ///
    /// - Throws: `StartFailure` if the data directory cannot be opened.
    package func run(_ configuration: Configuration, _ mode: StoreMode) throws -> Bool {
        guard name != MigrationRequest.command else { return try migrate(configuration) }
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
        do {
            let result: any Encodable =
                if request.matches(\.logVerify) {
                    try verify(files, arguments.decode(), progress)
                } else if request.matches(\.logInspect) {
                    try tools(files, files.log).inspect(arguments.decode())
                } else if request.matches(\.logAcceptLoss) {
                    try LossAcceptance(files: files, logger: logger).run(
                        arguments.decode(),
                        progress
                    )
                } else if request.matches(\.rebuild) {
                    try RebuildCheck(files).run(configuration, progress)
                } else {
                    throw AdminFailure.unknownCommand(name)
                }
            print(AdminReply.result(JSONValue(encoding: result)).line)
            return true
        } catch let failure as AdminFailure {
            print(AdminReply.failure(failure).line)
            return false
        }
    }

    private func migrate(_ configuration: Configuration) throws -> Bool {
        do {
            let response = try DirectoryMigration(configuration).run(arguments.decode()) {
                writeError($0)
            }
            print(AdminReply.result(JSONValue(encoding: response)).line)
            return true
        } catch {
            let cause = StartFailure(error)
            let failure = error as? AdminFailure ?? AdminFailure(cause.code, cause.message)
            print(AdminReply.failure(failure).line)
            return false
        }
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
