import GatewayCore
import HTTPService
import Identity
import MatrixModel
import Media
import Platform
import Primitives
import Reading

/// The state that uploads and large downloads share.
final class FileTransfers: Sendable {
    let media: MediaLibrary
    let mediaNews: MediaNews
    /// The bytes that each user is uploading.
    let uploads = AmountsUnderWay()
    /// The `TransferPlace`s that each user holds.
    let transfers = AmountsUnderWay()
    /// Shares the file threads fairly between users.
    let fileTurns: TurnTaking

    init(_ media: MediaLibrary, _ gateway: Gateway) {
        self.media = media
        fileTurns = TurnTaking(on: { job in if !media.submit(job) { job() } })
        let news = MediaNews(gateway.alarms)
        mediaNews = news
        gateway.reading.whenMediaChanges { news.tell($0) }
    }
}

extension EndpointWork where Services == ClientServices {
    /// Runs on the file threads, where it may wait for the disk and for the request body.
    static func transfer(
        _ respond: @escaping @Sendable (Call, FileTransfers) async throws -> HTTPResponse
    ) -> Self {
        .startWithServices { call, responder, services in
            let files = services.files
            // An upload may take minutes, so it must not delay the user's other requests.
            let executor = PersonExecutor(for: call.user, files.fileTurns)
            let caller = ByteString(call.user)
            call.gateway.run(call.request.template, responder, for: caller, on: executor) {
                try await TransferPlace(for: call, files).hold { try await respond(call, files) }
            }
        }
    }
}
