import Accounts
import AdminDefinitions
import AdminProtocol
import Configuration
import Homeserver
import Primitives
import Reading

/// Uploaded files, as an operator deals with them.
extension AdminCommands {
    private var media: MediaAdministration { MediaAdministration(accountService) }

    func listMedia(_ request: NameRequest) throws(AdminFailure) -> AdminValue {
        let name = request.name
        let server = configuration.server.name
        let lines = try waiting { [media] in try await media.list(name) }.map {
            line -> AdminValue in
            guard case .stored(let file) = line.row.content else { return .null }
            return [
                "uri": .string("mxc://\(server)/\(line.id.text)"),
                "uploaded_at": .integer(Int64(line.row.createdAt.milliseconds)),
                "size_bytes": .integer(Int64(clamping: file.size)),
                "quarantined": .bool(line.row.isQuarantined),
            ]
        }
        return ["files": .array(lines)]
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
