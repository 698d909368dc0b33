import Accounts
import AdminDefinitions
import AdminProtocol
import Configuration
import Homeserver
import Primitives
import Queries

/// The commands that list, quarantine and purge uploaded files.
extension AdminCommands {
    private var media: MediaAdministration { MediaAdministration(accountService) }

    func listMedia(_ request: NameRequest) throws(AdminFailure) -> AdminValue {
        let name = request.name
        let server = configuration.server.name
        let files = try waiting { [media] in try await media.list(name) }.map {
            item -> AdminValue in
            guard case .stored(let file) = item.row.content else { return .null }
            return [
                "uri": .string("mxc://\(server)/\(item.id.text)"),
                "uploaded_at": .integer(Int64(item.row.createdAt.milliseconds)),
                "size_bytes": .integer(Int64(clamping: file.size)),
                "quarantined": .bool(item.row.isQuarantined),
            ]
        }
        return ["files": .array(files)]
    }

    func quarantineMedia(_ request: MediaQuarantineRequest) throws(AdminFailure) -> AdminValue {
        let uri = request.uri
        let isQuarantined = !request.release
        try waiting { [media] in try await media.quarantine(uri, isQuarantined) }
        return ["uri": .string(uri), "quarantined": .bool(isQuarantined)]
    }

    func purgeMedia(_ request: MediaPurgeRequest) throws(AdminFailure) -> AdminValue {
        if let name = request.name {
            let count = try waiting { [media] in try await media.purgeAll(of: name) }
            return ["name": .string(name), "files_removed": .integer(Int64(count))]
        }
        guard let uri = request.uri, !uri.isEmpty else { throw .missingArgument("uri") }
        try waiting { [media] in try await media.purge(uri) }
        return ["uri": .string(uri), "files_removed": .integer(1)]
    }
}
