import Blobs
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Media
import Queries

/// `GET /_matrix/client/v1/media/thumbnail/{serverName}/{mediaId}`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1mediathumbnailservernamemediaid>
extension Endpoint {
    static let getThumbnail = Endpoint(
        .get,
        "/thumbnail/{serverName}/{mediaId}",
        prefixes: APIPrefixes.mediaReading,
        by: .userOrService,
        counts: .download,
        rate: .download,
        work: .transfer { try await $0.thumbnail(from: $1) }
    )
}

extension Call {
    fileprivate func thumbnail(from files: FileTransfers) async throws -> HTTPResponse {
        func side(_ name: String) throws(MatrixError) -> Int {
            guard let side = try number(name, from: 1) else { throw .missingParam(name) }
            return side
        }
        let method = request.query("method") ?? "scale"
        guard ["crop", "scale"].contains(method) else {
            throw MatrixError.invalidParam("method must be crop or scale")
        }
        let size = ThumbnailSize.fitting(
            width: try side("width"),
            height: try side("height"),
            isCropped: method == "crop"
        )
        if let image = try await previewImage(from: files) { return image }
        let (_, view) = try await storedMedia(in: files)
        let isAnimated = request.query("animated") == "true"
        if let cached = files.media.thumbnails.cached(
            of: view.media.blob,
            size,
            isAnimated: isAnimated
        ) {
            return try response(with: cached, view, in: files)
        }
        let original = try await readingMedia {
            try await files.media.open(view.stored, with: view.key, for: user).complete()
        }
        let thumbnailFile: BlobReader
        do {
            thumbnailFile = try await files.media.thumbnails.thumbnail(
                of: view.media.blob,
                original,
                size,
                isAnimated: isAnimated,
                for: user
            )
        } catch let failure as Thumbnailer.Failure {
            switch failure {
            case .invalidImage:
                throw MatrixError(
                    .unknown,
                    "Cannot create a thumbnail: the file is not a supported image.",
                    status: 400
                )
            case .tooLarge:
                throw MatrixError.tooLarge(
                    "Cannot create a thumbnail: the image has too many pixels or is too complex."
                )
            case .overloaded: throw MatrixError.overloaded
            case .storage(let cause):
                gateway.reportError(cause, request.template)
                if cause.cause == .corrupt { files.media.repair(view.stored) }
                throw MatrixError.unavailable("Cannot create a thumbnail now. Try again later.")
            case .noSandbox:
                throw MatrixError.notFound(
                    "Thumbnails are disabled on this server. Download the original file instead."
                )
            // Serve the original, whose header has been verified to be an image format that
            // browsers display.
            case .noProgram: thumbnailFile = original
            }
        }
        return try response(with: thumbnailFile, view, in: files)
    }

    private func response(
        with thumbnailFile: BlobReader,
        _ view: MediaView,
        in files: FileTransfers
    ) throws -> HTTPResponse {
        let beginning = try thumbnailFile.read(
            0..<min(thumbnailFile.size, ImageKind.signatureLength)
        )
        let type = ImageKind(beginning)?.rawValue ?? "application/octet-stream"
        let name = "thumbnail." + type.split(separator: "/")[1]
        return HTTPResponse(
            headers: MediaHeaders.all(type: type, name: name),
            source: source(.local(thumbnailFile), 0..<thumbnailFile.size, view, in: files)
        )
    }
}
