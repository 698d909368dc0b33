import DataRemoval
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Projections
package import Queries

/// Administrative operations on uploaded files.
package struct MediaAdministration: Sendable {
    private static let filesListedMax = 1_000

    private let accounts: AccountService
    private var gateway: Gateway { accounts.gateway }

    package init(_ accounts: AccountService) { self.accounts = accounts }

    /// Returns up to 1,000 of a user's uploaded files.
    package func list(_ name: String) async throws -> [MediaListItem] {
        let user = try await AccountAdministration(accounts).find(name).userID
        return try await gateway.reading.latest([user]).media(of: user, limit: Self.filesListedMax)
    }

    /// Blocks or unblocks the download of a file.
    package func quarantine(_ uri: String, _ isQuarantined: Bool) async throws {
        let id = try await id(of: uri)
        if !isQuarantined, let row = try await gateway.reading.mediaRow(id),
            let account = try await gateway.account(row.userID), gateway.reading.isErased(account)
        {
            throw MatrixError.forbidden(
                "Cannot release a file of an erased user. If a legal hold preserves it, use "
                    + "`warbler hold export`."
            )
        }
        let command = QuarantineMedia(mediaID: id.text, isQuarantined: isQuarantined)
        guard let partition = try await gateway.reading.partition(ofMedia: id) else {
            throw MatrixError.noMedia
        }
        _ = try await gateway.perform(.quarantineMedia(command), in: partition)
    }

    /// Removes a file from every node and every backup.
    package func purge(_ uri: String) async throws {
        let id = try await id(of: uri)
        guard let row = try await gateway.reading.mediaRow(id) else { throw MatrixError.noMedia }
        _ = try await MediaRemoval(gateway.commands).removeFiles(
            [id.text],
            of: row.userID,
            ifHeld: .refuse
        )
    }

    /// Purges all files of a user and returns their number.
    package func purgeAll(of name: String) async throws -> Int {
        let user = try await AccountAdministration(accounts).find(name).userID
        return try await MediaRemoval(gateway.commands).removeMedia(of: user, ifHeld: .refuse)
    }

    /// Resolves `mxc://SERVER/ID` or a bare media ID. The ID may be abbreviated.
    private func id(of uri: String) async throws -> MediaID {
        let prefix = "mxc://\(gateway.settings.serverName)/"
        let text = uri.hasPrefix(prefix) ? String(uri.dropFirst(prefix.count)) : uri
        if let first = MediaID.first(abbreviatedAs: text) {
            let matches = try await gateway.reading.mediaIDs(abbreviatedLike: first)
            guard matches.count == 1 else { throw MatrixError.noMedia }
            return matches[0]
        }
        guard let id = MediaID(text) else {
            throw MatrixError.invalidParam(
                "\(uri) is not a content URI of this server. Use the form \(prefix)ID."
            )
        }
        return id
    }
}
