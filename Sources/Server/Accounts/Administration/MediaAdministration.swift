import GatewayCore
import Homeserver
import Keyspace
import MatrixModel
import Primitives
package import Reading

/// What the operator does to uploaded files.
package struct MediaAdministration: Sendable {
    private static let linesMax = 1_000

    private let accounts: AccountService
    private var gateway: Gateway { accounts.gateway }

    package init(_ accounts: AccountService) { self.accounts = accounts }

    /// What somebody has uploaded.
    package func list(_ name: String) async throws -> [MediaLine] {
        let user = try await AccountAdministration(accounts).find(name).userID
        return try await gateway.reading.latest([user]).media(of: user, limit: Self.linesMax)
    }

    /// Has nobody get a file any more, or everybody again.
    package func quarantine(_ uri: String, _ isQuarantined: Bool) async throws {
        let id = try id(of: uri)
        let command = QuarantineMedia(mediaID: id.text, isQuarantined: isQuarantined)
        _ = try await gateway.perform(.quarantineMedia(command), in: id.partition)
    }

    /// Removes a file from every node and every backup.
    package func purge(_ uri: String) async throws {
        let id = try id(of: uri)
        guard let row = try await gateway.reading.mediaRow(id) else { throw MatrixError.noMedia }
        let command = RemoveMedia(userID: row.userID, mediaIDs: [id.text])
        _ = try await gateway.perform(.removeMedia(command), in: id.partition)
    }

    /// The same with all files of a user. Returns how many there were.
    package func purgeAll(of name: String) async throws -> Int {
        let user = try await AccountAdministration(accounts).find(name).userID
        return try await gateway.removeMedia(of: user)
    }

    /// `mxc://SERVER/ID`, or the ID alone.
    private func id(of uri: String) throws(MatrixError) -> MediaID {
        let prefix = "mxc://\(gateway.settings.serverName)/"
        guard let id = MediaID(uri.hasPrefix(prefix) ? String(uri.dropFirst(prefix.count)) : uri)
        else {
            throw .invalidParam(
                "\(uri) is not a content URI of this server. Use the form \(prefix)ID."
            )
        }
        return id
    }
}
