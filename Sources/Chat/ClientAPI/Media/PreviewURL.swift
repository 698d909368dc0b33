import Egress
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Media
import Primitives
import Synchronization

/// `GET /_matrix/client/v1/media/preview_url`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1mediapreview_url>
extension Endpoint {
    static let previewURL = Endpoint(
        .get,
        "/preview_url",
        prefixes: APIPrefixes.mediaReading,
        by: .userOrService,
        counts: .request,
        rate: .urlPreview,
        work: .transfer { HTTPResponse(json: try await $0.preview(from: $1).body) }
    )
}

extension Call {
    /// The `ts` parameter is ignored, because the server keeps only the current preview.
    fileprivate func preview(from files: FileTransfers) async throws -> Reply {
        guard let previewer = files.previewer else {
            throw MatrixError.notFound("URL previews are disabled on this server")
        }
        guard let text = request.query("url") else { throw MatrixError.missingParam("url") }
        guard let url = WebAddress.resolve(text) else {
            throw MatrixError.invalidParam(
                "url must be an HTTP or HTTPS URL of at most 2,048 bytes, without credentials"
            )
        }
        guard let preview = try await previewer.preview(of: url, for: user).get() else {
            throw MatrixError.notFound("No preview is available for this URL")
        }
        return Reply { writer in
            if !preview.title.isEmpty { writer.member("og:title", preview.title) }
            if !preview.description.isEmpty { writer.member("og:description", preview.description) }
            if !preview.siteName.isEmpty { writer.member("og:site_name", preview.siteName) }
            guard let (source, thumbnail) = preview.image else { return }
            let id = files.previewImageIDs.seal(source, at: time)
            writer.member("og:image", "mxc://\(settings.serverName)/\(id)")
            writer.member("og:image:type", thumbnail.kind.rawValue)
            writer.member("og:image:width", thumbnail.width)
            writer.member("og:image:height", thumbnail.height)
            writer.member("matrix:image:size", thumbnail.bytes.count)
        }
    }

    /// Responds with the preview image that the path names, or returns nil if it names other media.
    ///
    /// A preview image is already a thumbnail, so it is served for every requested size.
    func previewImage(from files: FileTransfers) async throws -> HTTPResponse? {
        guard let previewer = files.previewer, path("serverName") == settings.serverName,
            let url = files.previewImageIDs.open(path("mediaId"), at: time)
        else { return nil }
        if previewer.cached(url) == nil { try gateway.limit(.urlPreview, user) }
        guard let image = try await previewer.preview(of: url, for: user).get()?.image else {
            throw MatrixError.noMedia
        }
        let (bytes, type) = (image.thumbnail.bytes, image.thumbnail.kind.rawValue)
        // Streaming holds the transfer slot, which limits the memory that slow clients occupy.
        let remaining = Mutex(bytes[...])
        return HTTPResponse(
            headers: MediaHeaders.all(type: type, name: "preview." + type.split(separator: "/")[1]),
            source: BodySource(count: bytes.count, chunkBytes: bytes.count) { take in
                let chunk = remaining.withLock { remaining in
                    defer { remaining = remaining.dropFirst(chunkBytes) }
                    return Array(remaining.prefix(chunkBytes))
                }
                take(chunk)
            }
        )
    }
}

private let chunkBytes = 64 << 10

extension URLPreviewer.Outcome {
    /// Returns the preview, or nil if there is none.
    fileprivate func get() throws(MatrixError) -> URLPreview? {
        switch self {
        case .found(let preview): return preview
        case .failed: return nil
        case .overloaded: throw .limitExceeded(retryAfterMilliseconds: 5_000)
        }
    }
}
