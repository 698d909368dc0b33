import Credentials
import GatewayCore
import HTTPService
import MatrixModel
import Media
import Platform
import Primitives
import Queries

/// The state that uploads and large downloads share.
final class FileTransfers: Sendable {
    let media: MediaLibrary
    /// Nil if URL previews are disabled.
    let previewer: URLPreviewer?
    let previewImageIDs: PreviewImageID
    let uploadWaiters: UploadWaiters
    /// The bytes that each user is uploading.
    let uploads = InFlightCounters()
    /// The number of `TransferSlot`s that each user holds.
    let transfers = InFlightCounters()
    /// Shares the file threads fairly between users.
    private let fileQueue: FairQueue

    init(_ media: MediaLibrary, _ previewer: URLPreviewer?, _ gateway: Gateway) {
        self.media = media
        self.previewer = previewer
        previewImageIDs = PreviewImageID(key: gateway.node.permanentKey)
        fileQueue = FairQueue(on: { job in if !media.submit(job) { job() } })
        let waiters = UploadWaiters(gateway.timers)
        uploadWaiters = waiters
        gateway.reading.whenMediaChanges { waiters.notify($0) }
        gateway.reading.whenPartitionReplaced { _ in waiters.notifyAll() }
    }

    /// Returns the caller's fair queue on the file threads. The caller pays for its CPU time.
    func executor(for call: Call) -> PerUserExecutor {
        let (gateway, user) = (call.gateway, call.user)
        return PerUserExecutor(for: user, fileQueue) { gateway.chargeThreadTime($0, to: user) }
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
            call.run(responder, on: files.executor(for: call)) {
                try await TransferSlot(for: call, files).hold { try await respond(call, files) }
            }
        }
    }
}
