import Accounts
import AdminProtocol
import Configuration
import GatewayCore
import Homeserver
import Primitives
import Queries

/// The commands that list, quarantine and purge uploaded files.
extension AdminCommands {
    private var media: MediaAdministration { MediaAdministration(accountService) }

    /// Lists a user's files. A complete URI permits a download, so a remote caller receives it only
    /// for a file that another user has reported.
    func listMedia(
        _ request: NameRequest,
        by caller: AdminCaller
    ) throws -> MediaListResponse {
        let reported = try waiting { [gateway] () -> Set<ByteString> in
            guard let user = caller.remoteUser else { return [] }
            return try await gateway.reading.latestOfAll(.confirmedIfReachable)
                .mediaIDs(reportedByOthersThan: user)
        }
        let name = request.name
        let server = configuration.server.name
        let files = try waiting { [media] in try await media.list(name) }.compactMap {
            item -> MediaFileSummary? in
            guard case .stored(let file) = item.row.content else { return nil }
            let mayOpen = caller.remoteUser == nil || reported.contains(ByteString(item.id.text))
            return MediaFileSummary(
                uri: "mxc://\(server)/\(mayOpen ? item.id.text : item.id.abbreviation)",
                uploadedAt: Int64(item.row.createdAt.milliseconds),
                sizeBytes: Int64(clamping: file.size),
                quarantined: item.row.isQuarantined
            )
        }
        return MediaListResponse(files: files)
    }

    func quarantineMedia(
        _ request: MediaQuarantineRequest
    ) throws -> MediaQuarantineResponse {
        let uri = request.uri
        let isQuarantined = !request.release
        try waiting { [media] in try await media.quarantine(uri, isQuarantined) }
        return MediaQuarantineResponse(uri: uri, quarantined: isQuarantined)
    }

    func purgeMedia(_ request: MediaPurgeRequest) throws -> MediaPurgeResponse {
        if let name = request.name {
            let count = try waiting { [media] in try await media.purgeAll(of: name) }
            return MediaPurgeResponse(name: name, filesRemoved: Int64(count))
        }
        guard let uri = request.uri, !uri.isEmpty else { throw AdminFailure.missingArgument("uri") }
        try waiting { [media] in try await media.purge(uri) }
        return MediaPurgeResponse(uri: uri, filesRemoved: 1)
    }
}
