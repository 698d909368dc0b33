import Blobs
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Media
import Platform
import Primitives
import Queries
import Synchronization

/// `GET /_matrix/client/v1/media/download/{serverName}/{mediaId}`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1mediadownloadservernamemediaid>
extension Endpoint {
    static let downloadMedia = Endpoint(
        .get,
        "/download/{serverName}/{mediaId}",
        prefixes: APIPrefixes.mediaReading,
        by: .userOrService,
        counts: .download,
        rate: .download,
        work: .transfer { try await $0.download(from: $1) }
    )
}

/// `GET /_matrix/client/v1/media/download/{serverName}/{mediaId}/{fileName}`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1mediadownloadservernamemediaidfilename>
extension Endpoint {
    static let downloadNamedMedia = Endpoint(
        .get,
        "/download/{serverName}/{mediaId}/{fileName}",
        prefixes: APIPrefixes.mediaReading,
        by: .userOrService,
        counts: .download,
        rate: .download,
        work: .transfer { try await $0.download(from: $1, as: $0.path("fileName")) }
    )
}

extension Call {
    /// Returns the media named in the path. Waits if the ID is reserved and the upload is still
    /// pending.
    func storedMedia(in files: FileTransfers) async throws -> (id: MediaID, view: MediaView) {
        let id = try mediaID()
        let reading = gateway.reading
        let wanted = request.query("timeout_ms").map { UInt64($0) } ?? waitMilliseconds
        guard let wanted else {
            throw MatrixError.invalidParam("timeout_ms must be a non-negative integer")
        }
        let view = try await files.uploadWaiters.first(
            about: id.text,
            for: user,
            withinMilliseconds: min(wanted, settings.limits.uploadWaitMilliseconds)
        ) { () async throws -> MediaView? in
            guard let row = try await reading.mediaRow(id, downloadedBy: user), !row.isQuarantined
            else {
                throw MatrixError.noMedia
            }
            if case .awaited = row.content { return nil }
            guard let view = try reading.media(id, row) else { throw MatrixError.noMedia }
            return view
        }
        guard let view else {
            throw MatrixError(.notYetUploaded, "The media has not been uploaded yet", status: 504)
        }
        return (id, view)
    }

    fileprivate func download(
        from files: FileTransfers,
        as name: String? = nil
    ) async throws -> HTTPResponse {
        if let image = try await previewImage(from: files) { return image }
        let (id, view) = try await storedMedia(in: files)
        let tag = "\"\(id.text)\""
        var headers = MediaHeaders.all(type: view.type, name: name ?? view.name)
        headers.append(HTTPHeader("ETag", tag))
        headers.append(HTTPHeader("Accept-Ranges", "bytes"))
        if request.header("if-none-match") == tag {
            return HTTPResponse(status: 304, headers: headers)
        }
        let file = try await open(view, in: files)
        let isSame = request.header("if-range").map { $0 == tag } ?? true
        switch ByteRange(isSame ? request.header("range") : nil, of: file.size) {
        case .whole:
            return HTTPResponse(
                headers: headers,
                source: source(file, 0..<file.size, view, in: files)
            )
        case .part(let range):
            let text = "bytes \(range.lowerBound)-\(range.upperBound - 1)/\(file.size)"
            headers.append(HTTPHeader("Content-Range", text))
            return HTTPResponse(
                status: 206,
                headers: headers,
                source: source(file, range, view, in: files)
            )
        case .unsatisfiable:
            var response = gateway.response(
                to: MatrixError(
                    .invalidParam,
                    "The requested range is not satisfiable. The file is \(file.size) bytes long.",
                    status: 416
                )
            )
            response.headers.append(HTTPHeader("Content-Range", "bytes */\(file.size)"))
            return response
        }
    }

    func open(_ view: MediaView, in files: FileTransfers) async throws(MatrixError) -> BlobReader {
        do throws(BlobError) {
            return try await files.media.open(view.media.blob, with: view.key)
        } catch {
            // A retry may succeed once another node is back.
            gateway.reportError(error, request.template)
            throw .unavailable("The media is temporarily unavailable. Try again later.")
        }
    }

    /// Returns a body source that decrypts one chunk at a time, as the client reads.
    func source(
        _ file: BlobReader,
        _ range: Range<Int>,
        _ view: MediaView,
        in files: FileTransfers
    ) -> BodySource {
        let next = Mutex(range.lowerBound)
        let (gateway, executor, template) = (gateway, files.executor(for: self), request.template)
        return BodySource(count: range.count, chunkBytes: chunkBytes) { take in
            executor.submit {
                let start = next.withLock { $0 }
                // End each chunk on a frame boundary, wherever the range began.
                let end = min((start / chunkBytes + 1) * chunkBytes, range.upperBound)
                do throws(BlobError) {
                    let bytes = try file.read(start..<end)
                    next.withLock { $0 = end }
                    record(bytes.count, as: .downloadBytes)
                    take(bytes)
                } catch {
                    gateway.reportError(error, template)
                    files.media.repair(view.media.blob)
                    take(nil)
                }
            }
        }
    }
}

private let chunkBytes = 128 * 1024
/// The time to wait for a pending upload if the client specifies none.
private let waitMilliseconds: UInt64? = 20_000

/// The requested range of a file (RFC 9110 §14). A request for several ranges receives the whole
/// file.
enum ByteRange: Equatable {
    case whole
    case part(Range<Int>)
    /// The range starts after the end of the file.
    case unsatisfiable

    init(_ header: String?, of size: Int) {
        self = .whole
        guard let header, header.hasPrefix("bytes="), !header.contains(",") else { return }
        let ends = header.dropFirst(6).split(separator: "-", omittingEmptySubsequences: false)
        guard ends.count == 2, ends.allSatisfy({ $0.utf8.allSatisfy { 0x30...0x39 ~= $0 } }) else {
            return
        }
        let (first, last) = (Int(ends[0]), Int(ends[1]))
        if let first {
            let end = min(last ?? .max, size - 1)
            guard last.map({ $0 >= first }) ?? true else { return }
            self = first < size ? .part(first..<(end + 1)) : .unsatisfiable
        } else if let last {
            self = last > 0 && size > 0 ? .part(max(0, size - last)..<size) : .unsatisfiable
        }
    }
}
