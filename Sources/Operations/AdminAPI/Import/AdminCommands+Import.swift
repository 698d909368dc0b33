import AdminProtocol
import ArchiveFormat
import GatewayCore
import Homeserver
import MatrixModel
import MultiRaft
import Primitives
import Queries

/// The `import` command.
extension AdminCommands {
    /// Checks or loads the archive that the CLI has opened.
    func importArchive(
        _ request: ImportRequest,
        from file: Int32?,
        _ progress: (JSONValue) -> Void
    ) throws -> ImportResponse {
        guard let file else {
            throw AdminFailure.badArgument("Run `warbler import` on the node itself.")
        }
        func load() throws -> ImportResponse {
            try requireNewServer()
            return try ArchiveLoader(ArchiveReader(from: file), into: self, request).run(progress)
        }
        do {
            let response = try request.check ? load() : gateway.importGate.loading(load)
            guard let response else { throw AdminFailure.importIncomplete }
            return response
        } catch let failure as AdminFailure {
            throw failure
        } catch {
            guard gateway.importGate.isImporting else {
                throw AdminFailure(.importRefused, "\(error) Nothing was changed.")
            }
            throw AdminFailure(.importIncomplete, "\(error) \(AdminFailure.importRemedy)")
        }
    }

    private func requireNewServer() throws {
        let control = node.view().reader(.control)
        let obstacles = try [
            ("has accounts", gateway.reading.localView().hasAccounts()),
            ("has been imported", control.importState() != nil),
            ("has other nodes", control.nodes().contains { $0.id != node.number }),
            (
                "awaits another node",
                control.joinTokens().contains { $0.token.expiresAt > gateway.time }
            ),
            ("has a backup target", !control.backupPlans().isEmpty),
        ]
        guard let obstacle = obstacles.first(where: \.1)?.0 else { return }
        throw ArchiveFailure(
            "An import or a check needs a new single node, but this server \(obstacle). Set up a new "
                + "server, and do not open the link for its first owner."
        )
    }
}

extension AdminFailure {
    fileprivate static let importRemedy = """
        After a failed import, copy the configuration file, run `warbler setup --uninstall --purge`, \
        set the server up again, and repeat the import.
        """

    static let importIncomplete = AdminFailure(
        .importIncomplete,
        "An import is running or has failed. " + importRemedy
    )
}
