import ArchiveFormat
import Glibc
import MatrixModel
import Platform
import Primitives

/// The files that Slack messages link to, and their download with the `curl` program.
///
/// A complete download is stored under the file's ID, so a later run continues where this one
/// stopped. A URL contains a token, and therefore appears in no argument, error or note.
final class SlackFiles {
    private struct Download {
        let id: String
        let place: String
        let path: String
        /// The size of an uploaded file. The declared size of a canvas or a post is not exact.
        let size: Int?
        var url: NetworkURL
        var redirects = 0

        var draft: String { path + ".part" }
    }

    private static let parallelMax = 8
    private static let redirectsMax = 3
    /// The number of consecutive downloads that fail before the server counts as unavailable.
    private static let outageFailures = 16
    private static let curl = [
        "curl", "--disable", "--silent", "--globoff", "--config", "-", "--max-filesize", "2G",
        "--connect-timeout", "20", "--speed-time", "60", "--max-time", "3600",
        "--retry", "2", "--retry-all-errors", "--retry-max-time", "600",
        "--write-out", "%{http_code}\n%{content_type}\n%{redirect_url}",
    ]

    /// The files that a tool has added to the export as `__uploads/ID/NAME`.
    var bundled: [ByteString: ExportFile] = [:]

    private let options: SlackOptions
    private let origins: [String]
    private let archive: ArchiveWriter
    private var running: [(download: Download, process: Subprocess, output: Int32)] = []
    private var failures = (total: 0, consecutive: 0, last: "")

    init(_ options: SlackOptions, archive: ArchiveWriter) throws {
        (self.options, self.archive) = (options, archive)
        origins = try options.fileOrigin.map { text in
            guard let url = NetworkURL(text), url.isSecureOrLoopback else {
                throw ArchiveFailure("--file-origin must be an HTTPS URL.")
            }
            return url.origin
        }
        guard let directory = options.files else { return }
        if options.download { try Files.makeDirectory(directory) }
        guard access(directory, X_OK) == 0 else { throw SystemFailure("open", directory) }
    }

    deinit {
        for (download, process, output) in running {
            process.send(SIGKILL)
            process.wait()
            close(output)
            unlink(download.draft)
        }
    }

    /// Returns the content for a source that `request` has returned.
    func locate(_ id: String) -> ExportFile? {
        if let file = bundled[ByteString(id)] { return file }
        var status = stat()
        guard let path = options.files.map({ "\($0)/\(id)" }), lstat(path, &status) == 0,
            status.st_mode & S_IFMT == S_IFREG
        else { return nil }
        return ExportFile(name: path, size: Int(status.st_size), location: .disk(path))
    }

    /// Starts the download of a file if necessary. Returns its source, which is empty if the file
    /// was deleted or its ID is not a safe file name.
    func request(_ file: JSONView, at place: String) throws -> String {
        guard let id = file[text: "id"], id.utf8.count <= 64, id.utf8.allSatisfy(\.isAlphanumeric),
            file[text: "mode"] != "tombstone"
        else { return "" }
        guard options.download, let directory = options.files, locate(id) == nil,
            !running.contains(where: { $0.download.id == id }),
            let link = file[text: "url_private_download"] ?? file[text: "url_private"]
        else { return id }
        guard let url = allowedURL(link) else {
            try archive.addNote(
                .notice,
                "A file was not downloaded, because it is not on Slack's servers.",
                subject: place
            )
            return id
        }
        while running.count >= Self.parallelMax { try finishOldest() }
        let size = file[text: "mode"] == "hosted" ? Int(file[number: "size"]) : nil
        try start(Download(id: id, place: place, path: "\(directory)/\(id)", size: size, url: url))
        return id
    }

    /// Waits for all downloads, and throws if a file that may still exist is missing.
    func finishDownloads() throws {
        while !running.isEmpty { try finishOldest() }
        if failures.total > 0 { throw failure }
    }

    private var failure: ArchiveFailure {
        ArchiveFailure(
            "Cannot download \(failures.total) of the files, including \(failures.last). Run the command again to "
                + "continue, or omit --download to import without the missing files."
        )
    }

    private func allowedURL(_ text: String) -> NetworkURL? {
        let ascii = text.utf8.map {
            (0x21...0x7E).contains($0) ? String(Unicode.Scalar($0)) : "%" + hexadecimal([$0])
        }
        return NetworkURL(ascii.joined()).flatMap { origins.contains($0.origin) ? $0 : nil }
    }

    private func start(_ download: Download) throws {
        let configuration = try makeMemoryFile(Array("url = \(download.url.text)\n".utf8))
        defer { close(configuration) }
        lseek(configuration, 0, SEEK_SET)
        // curl would follow a symbolic link with this name.
        unlink(download.draft)
        let (process, output) = try Subprocess.startPiped(
            Self.curl + ["--output", download.draft],
            input: .descriptor(configuration)
        )
        running.append((download, process, output))
    }

    private func finishOldest() throws {
        let (download, process, output) = running.removeFirst()
        var report: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while case let count = read(output, &buffer, buffer.count), count > 0 {
            report += buffer[..<count]
        }
        close(output)
        let exit = process.wait()
        let lines = report.split(separator: 0x0A, omittingEmptySubsequences: false).map {
            String(decoding: $0, as: UTF8.self)
        }
        guard exit == .exited(0), lines.count == 3, let status = Int(lines[0]) else {
            let isUnreachable = [.exited(5), .exited(6), .exited(7)].contains(exit)
            let reason = isUnreachable ? "cannot connect to \(download.url.host)" : "curl \(exit)"
            return try fail(download, "the transfer failed: \(reason)", isOutage: true)
        }
        if let target = allowedURL(lines[2]), download.redirects < Self.redirectsMax {
            var next = download
            (next.url, next.redirects) = (target, download.redirects + 1)
            return try start(next)
        }
        let isLoginPage =
            lines[1].hasPrefix("text/html")
            && download.size.map { $0 != fileSize(download.draft) } == true
        switch status {
        case 200 where !isLoginPage:
            try OpenFile(download.draft, O_RDONLY).sync()
            try Files.rename(download.draft, to: download.path)
        case 404, 410: unlink(download.draft)
        case 429, 500...: return try fail(download, "HTTP status \(status)", isOutage: true)
        default:
            try fail(
                download,
                "Slack refused the export's token (HTTP status \(status))",
                isOutage: false
            )
        }
        failures.consecutive = 0
    }

    private func fail(_ download: Download, _ reason: String, isOutage: Bool) throws {
        unlink(download.draft)
        failures.total += 1
        failures.last = "\(download.id) in \(download.place): \(reason)"
        if isOutage { failures.consecutive += 1 }
        if failures.consecutive >= Self.outageFailures { throw failure }
    }
}
