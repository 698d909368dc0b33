import Glibc
import Platform

/// A server for the public files in a directory, which may change at any time.
///
/// Files are read in small chunks on a separate thread. No descriptor stays open between two
/// chunks, so slow clients cannot exhaust the node's descriptors.
package final class StaticFiles: Sendable {
    /// With this size, the response budget of one address allows 2,048 concurrent downloads.
    private static let chunkBytes = 8 << 10

    private static let mediaTypes = [
        "html": "text/html; charset=utf-8", "css": "text/css; charset=utf-8",
        "js": "text/javascript; charset=utf-8", "mjs": "text/javascript; charset=utf-8",
        "txt": "text/plain; charset=utf-8", "json": "application/json", "map": "application/json",
        "webmanifest": "application/manifest+json", "wasm": "application/wasm",
        "svg": "image/svg+xml", "png": "image/png", "jpg": "image/jpeg", "jpeg": "image/jpeg",
        "gif": "image/gif", "webp": "image/webp", "ico": "image/vnd.microsoft.icon",
        "woff": "font/woff", "woff2": "font/woff2", "ttf": "font/ttf", "mp3": "audio/mpeg",
        "ogg": "audio/ogg",
    ]

    /// The headers of every response. A web client shows some of its own pages in frames.
    package static let securityHeaders = [
        HTTPHeader(
            "Content-Security-Policy",
            "frame-ancestors 'self'; object-src 'none'; base-uri 'self'"
        ),
        HTTPHeader("X-Frame-Options", "SAMEORIGIN"),
        HTTPHeader("X-Content-Type-Options", "nosniff"),
        HTTPHeader("Referrer-Policy", "no-referrer"),
    ]

    /// One version of a regular file.
    private struct File: Sendable, Equatable {
        let path: String
        let count: Int
        let entityTag: String

        init?(_ path: String, _ status: stat) {
            guard status.st_mode & S_IFMT == S_IFREG else { return nil }
            self.path = path
            count = Int(status.st_size)
            // An archive sets the modification time, which can be equal in two releases.
            entityTag = "\"\(status.st_ctim.tv_sec)-\(status.st_ctim.tv_nsec)-\(status.st_size)\""
        }

        /// Returns nil if the file has been replaced.
        func chunk(at offset: Int) throws -> [UInt8]? {
            let opened = try OpenFile(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
            guard File(path, try opened.status()) == self else { return nil }
            return try opened.read(StaticFiles.chunkBytes, at: offset)
        }
    }

    private let directory: String
    private let requiresIndex: Bool
    private let pool = WorkerPool(name: "web-files", threads: 1, waitingMax: 32_768)

    /// - Parameter requiresIndex: Whether to serve nothing unless the directory has an `index.html`,
    ///   so that a mistyped setting does not publish other files.
    package init(directory: String, requiresIndex: Bool) {
        self.directory = directory
        self.requiresIndex = requiresIndex
    }

    deinit { pool.stop() }

    /// Responds with a file, or with `NAME.gz` if that exists and the client accepts gzip.
    ///
    /// - Parameter path: A decoded, untrusted path relative to the directory.
    package func serve(_ path: String, to request: HTTPRequest, _ responder: Responder) {
        let name = path.isEmpty || path.hasSuffix("/") ? path + "index.html" : path
        // This rule excludes `..` and hidden files.
        guard name.utf8.count <= 512, !name.utf8.contains(0),
            name.utf8.split(separator: 0x2F).allSatisfy({ $0.first != 0x2E })
        else { return responder.respond(Self.notFound) }
        let acceptsGzip = request.acceptEncoding.map(ResponseCompression.acceptsGzip) ?? false
        let knownTags = Array(request.headerBytes("if-none-match")?.prefix(512) ?? [])
        let isQueued = pool.submit { [self] in
            responder.respond(response(for: name, acceptsGzip: acceptsGzip, knownTags: knownTags))
        }
        if !isQueued { responder.respond(.retryLater("The server is overloaded")) }
    }

    private static let notFound = HTTPResponse(
        status: 404,
        headers: securityHeaders + [
            HTTPHeader("Content-Type", "text/plain"), HTTPHeader("Cache-Control", "no-store"),
        ],
        body: Array("Not found".utf8)
    )

    /// Returns a readable file, unless a symbolic link leads out of the directory.
    private func find(_ name: String) -> File? {
        var status = stat()
        guard let root = resolvedPath(directory), let path = resolvedPath("\(root)/\(name)"),
            path.utf8.starts(with: "\(root)/".utf8), access(path, R_OK) == 0,
            lstat(path, &status) == 0
        else { return nil }
        return File(path, status)
    }

    private func response(for name: String, acceptsGzip: Bool, knownTags: [UInt8]) -> HTTPResponse {
        guard !requiresIndex || find("index.html") != nil, let plain = find(name) else {
            return Self.notFound
        }
        let file = (acceptsGzip ? find(name + ".gz") : nil) ?? plain
        let words = name.split { $0 == "/" || $0 == "." }
        // A path with a hash, such as `bundles/4ac3cb7a/init.js`, never changes its content.
        let hasHash = words.contains { $0.count >= 7 && $0.allSatisfy(\.isHexDigit) }
        var headers = Self.securityHeaders
        headers += [
            HTTPHeader(
                "Cache-Control",
                hasHash ? "public, max-age=31536000, immutable" : "no-cache"
            ),
            HTTPHeader("ETag", file.entityTag), HTTPHeader("Vary", "Accept-Encoding"),
        ]
        if knownTags.contains(file.entityTag.utf8) {
            return HTTPResponse(status: 304, headers: headers)
        }
        let type = words.last.flatMap { Self.mediaTypes[$0.lowercased()] }
        headers.append(HTTPHeader("Content-Type", type ?? "application/octet-stream"))
        if file != plain { headers.append(HTTPHeader("Content-Encoding", "gzip")) }
        guard file.count > 0 else { return HTTPResponse(status: 200, headers: headers) }
        let position = Shared(0)
        let source = BodySource(count: file.count, chunkBytes: Self.chunkBytes) { [pool] deliver in
            let offset = position.withLock { next in
                defer { next += Self.chunkBytes }
                return next
            }
            if !pool.submit({ deliver(try? file.chunk(at: offset)) }) { deliver(nil) }
        }
        return HTTPResponse(headers: headers, source: source)
    }
}
