import Blobs
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Media
import Platform
import Primitives
import Reading

/// `GET /_matrix/client/v1/media/config`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1mediaconfig>
extension Endpoint {
    static let mediaConfig = Endpoint(.get, "/config", prefixes: APIPrefixes.mediaReading) { call in
        Reply(["m.upload.size": .integer(Int64(call.settings.limits.uploadBytes))])
    }
}

/// `POST /_matrix/media/v3/upload`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixmediav3upload>
extension Endpoint {
    static let uploadMedia = Endpoint(
        .post,
        "/upload",
        prefixes: APIPrefixes.mediaReleases,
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
        rate: .upload
    ) { call in
        let id = call.mintMediaID()
        let until = call.time.adding(milliseconds: uploadMilliseconds)
        try await call.perform(
            .awaitMedia(AwaitMedia(userID: call.user, mediaID: id.text, until: until)),
            in: id.partition
        )
        return Reply([
            "content_uri": .string(call.uri(of: id)),
            "unused_expires_at": .integer(Int64(clamping: until.milliseconds)),
        ])
    }

    /// A day, as the specification recommends.
    private static var uploadMilliseconds: UInt64 { 24 * 3_600_000 }
}

/// `PUT /_matrix/media/v3/upload/{serverName}/{mediaId}`
/// <https://spec.matrix.org/v1.19/client-server-api/#put_matrixmediav3uploadservernamemediaid>
extension Endpoint {
    static let uploadToMedia = Endpoint(
        .put,
        "/upload/{serverName}/{mediaId}",
        prefixes: APIPrefixes.mediaReleases,
        rate: .upload,
        body: .upload,
        work: .transfer { call, files in
            let id = try call.mediaID()
            // Before any of the body is stored.
            try await call.checkAwaited(id)
            try await call.store(as: id, in: files, isAwaited: true)
            return HTTPResponse(json: Reply.empty.body)
        }
    )
}

/// Names of types and of files.
private let textBytesMax = 1_024

extension Call {
    fileprivate func mintMediaID() -> MediaID {
        let random = gateway.node.random(MediaID.randomCount)
        return MediaID(in: session.partition, random: random)
    }

    fileprivate func uri(of id: MediaID) -> String { "mxc://\(settings.serverName)/\(id.text)" }

    /// The file in the path, of this server.
    func mediaID() throws(MatrixError) -> MediaID {
        guard path("serverName") == settings.serverName, let id = MediaID(path("mediaId")) else {
            throw .noMedia
        }
        return id
    }

    /// Takes the body in, brings it to the disks of a majority, and only then records it.
    fileprivate func store(as id: MediaID, in files: FileTransfers, isAwaited: Bool) async throws {
        let type = request.header("content-type") ?? "application/octet-stream"
        let name = request.query("filename") ?? ""
        guard type.utf8.count <= textBytesMax, name.utf8.count <= textBytesMax else {
            throw MatrixError.invalidParam(
                "The content type and the file name must not be longer than \(textBytesMax) bytes each"
            )
        }
        // The partition has the last word; until it is asked, this spares disks what it would refuse.
        let space = MediaSpace(gateway, files, user)
        try space.take(upTo: request.header("content-length").flatMap { UInt64($0) } ?? 0)
        let key = SecretKey(drawnBy: gateway.node.random)
        var writer = try files.media.begin(under: key)
        while let bytes = try await request.incoming?.next() {
            // Of a body without a length nothing was known before.
            try space.take(upTo: UInt64(writer.size + bytes.count))
            try files.media.checkSpace()
            try writer.append(bytes)
        }
        let size = UInt64(writer.size)
        // Of several uploads to one ID the others end here, and leave nothing.
        if isAwaited { try await checkAwaited(id) }
        let blob = try writer.finish()
        do { try await files.media.keep(blob, for: id.partition) } catch {
            files.media.giveUp(blob)
            throw error
        }
        // From here on it is counted by who records it.
        space.giveBack()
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
                in: id.partition
            )
        } catch {
            // Without an answer, it may have been recorded.
            if 400..<500 ~= error.status || error == .storageFull { files.media.giveUp(blob) }
            throw error
        }
    }

    /// Whether this ID waits for a file of the caller.
    fileprivate func checkAwaited(_ id: MediaID) async throws {
        let row = try await gateway.reading.mediaRow(id)
        let now = time
        if let refusal = StoreMedia.refusal(of: user, row, isAwaited: true, at: now) {
            throw refusal
        }
    }
}

/// What an upload takes of a person's space, until it has ended.
private final class MediaSpace {
    private let gateway: Gateway
    private let files: FileTransfers
    private let user: UserID
    private var taken: UInt64 = 0

    init(_ gateway: Gateway, _ files: FileTransfers, _ user: UserID) {
        self.gateway = gateway
        self.files = files
        self.user = user
    }

    deinit { giveBack() }

    func take(upTo size: UInt64) throws(MatrixError) {
        guard size > taken else { return }
        let used = try gateway.reading.mediaTally(of: user).bytes
        let limit = gateway.settings.mediaBytesPerUser
        guard used <= limit, files.uploads.take(size - taken, for: user, of: limit - used) else {
            throw .noMediaSpace
        }
        taken = size
    }

    func giveBack() {
        files.uploads.giveBack(taken, of: user)
        taken = 0
    }
}
