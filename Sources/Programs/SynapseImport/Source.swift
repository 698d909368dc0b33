import ArchiveFormat
import Configuration
import MatrixModel
import Platform
import Primitives

/// The Synapse installation that is being converted.
struct Source {
    let configuration: SynapseConfiguration
    let target: ConversionTarget
    let serverName: String
    let database: any Database
    /// The database with the state groups, which is usually `database`.
    let stateDatabase: any Database
    /// The start of the conversion, in the unit of Synapse's timestamps.
    let nowMilliseconds = Int64(WallTime.now.milliseconds)

    /// Connects to the database, unless the installation cannot be imported into `target`.
    init(_ configuration: SynapseConfiguration, for target: ConversionTarget) throws {
        guard let name = configuration["server_name"]?.string, ServerName(name) != nil else {
            throw configuration.missing("server_name")
        }
        if let other = target.serverName, other != name {
            throw ArchiveFailure(
                "Synapse's server name is \(name), but the target's is \(other). User IDs contain "
                    + "the name, so set up Warbler with --server-name \(name)."
            )
        }
        guard configuration["matrix_authentication_service", "enabled"]?.isOn != true,
            configuration["experimental_features", "msc3861", "enabled"]?.isOn != true
        else {
            throw ArchiveFailure(
                "This Synapse uses the Matrix Authentication Service, which stores the passwords and "
                    + "sessions in its own database. Warbler cannot import that database, so all "
                    + "users would be signed out and could lose their encryption keys. Keep using Synapse."
            )
        }
        self.configuration = configuration
        self.target = target
        serverName = name
        database = try configuration.openDatabase(of: "main")
        stateDatabase =
            configuration.hasStateDatabase ? try configuration.openDatabase(of: "state") : database
        try checkStopped()
    }

    /// Throws if Synapse is running, except in a check or a rehearsal.
    func checkStopped() throws {
        guard !target.trial, try database.isInUse() else { return }
        throw ArchiveFailure(
            "Synapse is still running, or another program uses its database. The import would lose "
                + "messages and reuse one-time keys. Stop Synapse and its workers, or use --check or --rehearsal."
        )
    }

    func isLocal(_ user: UserID) -> Bool { user.serverName == serverName }
}
