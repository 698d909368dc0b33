import Blobs
import Configuration
import Credentials
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Media
import Platform
import Primitives
import Queries

/// `GET /_matrix/client/v1/media/config`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1mediaconfig>
extension Endpoint {
    static let mediaConfig = Endpoint(
        .get,
        "/config",
        prefixes: APIPrefixes.mediaReading,
        by: .userOrService,
        counts: .request
    ) { call in
        Reply(["m.upload.size": .integer(Int64(call.settings.media.uploadBytes))])
    }
}

/// `POST /_matrix/media/v3/upload`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixmediav3upload>
extension Endpoint {
    static let uploadMedia = Endpoint(
        .post,
        "/upload",
        prefixes: APIPrefixes.mediaReleases,
        by: .userOrService,
        counts: .request,
        rate: .upload,
        body: .upload,
        work: .transfer { call, files in
            let id = call.mintMediaID()
            try await call.store(as: id, in: files, isAwaited: false)
            return HTTPResponse(json: Reply(["content_uri": .string(call.uri(of: id))]).body)
        }
    )
}

/// `POST /_matrix/media/v1/create`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixmediav1create>
extension Endpoint {
    static let createMedia = Endpoint(
        .post,
        "/create",
        prefixes: ["/_matrix/media/v1"],
        by: .userOrService,
        counts: .request,
        rate: .upload
    ) { call in
        let id = call.mintMediaID()
        let until = call.time.adding(milliseconds: uploadMilliseconds)
        try await call.perform(
            .awaitMedia(AwaitMedia(userID: call.user, mediaID: id.text, until: until)),
            in: call.session.partition
        )
        return Reply([
            "content_uri": .string(call.uri(of: id)),
            "unused_expires_at": .integer(Int64(clamping: until.milliseconds)),
        ])
    }

    /// One day, as the specification recommends.
    private static var uploadMilliseconds: UInt64 { millisecondsPerDay }
}

/// `PUT /_matrix/media/v3/upload/{serverName}/{mediaId}`
/// <https://spec.matrix.org/v1.19/client-server-api/#put_matrixmediav3uploadservernamemediaid>
extension Endpoint {
    static let uploadToMedia = Endpoint(
        .put,
        "/upload/{serverName}/{mediaId}",
        prefixes: APIPrefixes.mediaReleases,
        by: .userOrService,
        counts: .request,
        rate: .upload,
        body: .upload,
        work: .transfer { call, files in
            let id = try call.mediaID()
            // Check before storing any of the body.
            try await call.checkAwaited(id)
            try await call.store(as: id, in: files, isAwaited: true)
            return HTTPResponse(json: Reply.empty.body)
        }
    )
}

/// The length limit of content types and file names.
private let textBytesMax = 1_024

extension Call {
    fileprivate func mintMediaID() -> MediaID {
        let random = gateway.node.random(MediaID.randomCount)
        return MediaID(in: session.partition, random: random)
    }

    fileprivate func uri(of id: MediaID) -> String { "mxc://\(settings.serverName)/\(id.text)" }

    /// Returns the media ID in the path, which must belong to this server.
    func mediaID() throws(MatrixError) -> MediaID {
        guard path("serverName") == settings.serverName, let id = MediaID(path("mediaId")) else {
            throw .noMedia
        }
        return id
    }

    /// Receives the body, makes it durable on a majority of nodes, and only then records it in the
    /// log.
    fileprivate func store(as id: MediaID, in files: FileTransfers, isAwaited: Bool) async throws {
        guard !gateway.reading.isUnreachable(session.partition) else {
            throw MatrixError.unreachable
        }
        let type = request.header("content-type") ?? "application/octet-stream"
        let name = request.query("filename") ?? ""
        guard type.utf8.count <= textBytesMax, name.utf8.count <= textBytesMax else {
            throw MatrixError.invalidParam(
                "The content type and the file name must not be longer than \(textBytesMax) bytes each"
            )
        }
        // The partition enforces the quota. This early check avoids storing data that it would
        // reject.
        let space = MediaReservation(gateway, files, user)
        try space.reserve(upTo: request.header("content-length").flatMap { UInt64($0) } ?? 0)
        try files.media.checkSpace(ofVotersIn: session.partition)
        let key = SecretKey(drawnBy: gateway.node.random)
        var writer = try files.media.begin(under: key)
        while let bytes = try await request.incoming?.next() {
            // Without a Content-Length header, the size is known only as the body arrives.
            try space.reserve(upTo: UInt64(writer.size + bytes.count))
            try files.media.checkSpace()
            try writer.append(bytes)
        }
        let size = UInt64(writer.size)
        // A caller who has lost access must not cause the replication of a file.
        try await reconfirm()
        // Of several uploads to one ID, all but the first fail here and leave no data.
        if isAwaited { try await checkAwaited(id) }
        let blob = try writer.finish()
        let holders: Set<NodeID>
        do { holders = try await files.media.replicate(blob, for: session.partition) } catch {
            files.media.discard(blob)
            throw error
        }
        // From here on, the partition accounts for the size.
        space.release()
        do throws(MatrixError) {
            try await perform(
                .storeMedia(
                    StoreMedia(
                        userID: user,
                        mediaID: id.text,
                        isAwaited: isAwaited,
                        blob: blob,
                        size: size,
                        details: MediaDetails(key: key.exposedBytes, type: type, name: name)
                    )
                ),
                in: session.partition
            )
        } catch {
            // If the outcome is unknown, the upload may have been recorded, so the file is kept.
            if 400..<500 ~= error.status || error == .storageFull { files.media.discard(blob) }
            throw error
        }
        try await waitUntilApplied(id, in: files)
        try await files.media.replicate(blob, for: session.partition, heldBy: holders)
    }

    /// Waits until this node has applied a committed upload. The entry normally arrives together
    /// with the command's result, which saves a read barrier.
    private func waitUntilApplied(_ id: MediaID, in files: FileTransfers) async throws {
        let reading = gateway.reading
        let applied = try await files.uploadWaiters.first(
            about: id.text,
            for: user,
            withinMilliseconds: 250
        ) {
            try reading.hasAppliedUpload(id, by: user) ? id : nil
        }
        if applied == nil { _ = try await reading.mediaRow(id, .linearizable) }
    }

    /// Throws unless the ID is reserved for an upload by the caller. A local read suffices, because
    /// the leader repeats the check.
    fileprivate func checkAwaited(_ id: MediaID) async throws {
        try await locally { call in
            let row = try await gateway.reading.mediaRow(id, call.consistency)
            if let refusal = StoreMedia.refusal(of: user, row, isAwaited: true, at: time) {
                throw refusal
            }
        }
    }
}

/// A reservation of part of a user's media quota for the duration of an upload.
private final class MediaReservation {
    private let gateway: Gateway
    private let files: FileTransfers
    private let user: UserID
    private var taken: UInt64 = 0

    init(_ gateway: Gateway, _ files: FileTransfers, _ user: UserID) {
        self.gateway = gateway
        self.files = files
        self.user = user
    }

    deinit { release() }

    func reserve(upTo size: UInt64) throws(MatrixError) {
        guard size > taken else { return }
        let used = try gateway.reading.mediaUsage(of: user).bytes
        let limit = UInt64(gateway.settings.media.bytesPerUser)
        guard used <= limit, files.uploads.reserve(size - taken, for: user, of: limit - used) else {
            throw .noMediaSpace
        }
        taken = size
    }

    func release() {
        files.uploads.release(taken, of: user)
        taken = 0
    }
}
