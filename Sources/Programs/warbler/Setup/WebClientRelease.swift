import Glibc
import Platform

/// A release of Element Web that `--web-client` names, as a directory or a tar archive.
struct WebClientRelease {
    /// The files of Element's Debian package. They are served in place, so that apt updates them.
    static let packaged = WebClientRelease(path: "/usr/share/element-web")
    private static let bytesMax = 1 << 30
    private static let compressedTypes = ["js", "css", "json", "wasm", "svg", "html", "ttf"]

    let path: String

    var hasIndex: Bool { exists(path + "/index.html") }
    private var isPackaged: Bool { resolvedPath(path) == Self.packaged.path }

    /// Returns the directory from which the server reads the release.
    func directory(in installation: Installation) -> String {
        isPackaged ? Self.packaged.path : installation.webClientDirectory
    }

    /// Copies the release to where the service can read but not change it. An invalid release
    /// leaves the previous one in place.
    func install(in installation: Installation) throws {
        guard !(isPackaged && hasIndex) else { return }
        Terminal.show("Installing the web client from \(path).")
        let target = installation.webClientDirectory
        let work = target + ".new"
        try removeTree(work)
        try createDirectories(work, mode: 0o700)
        defer { try? removeTree(work) }
        let copy = try unpack(to: work + "/files")
        let types = Self.compressedTypes.flatMap { ["-o", "-name", "*.\($0)"] }.dropFirst()
        let gzip = ["-exec", "gzip", "--keep", "--force", "--no-name", "{}", "+"]
        try runTool(["find", copy, "-type", "f", "("] + Array(types) + [")"] + gzip)
        try runTool(["chmod", "-R", "a=rX,u+w", copy])
        try runTool(["sync", "--file-system", copy])
        if exists(target) { try Files.rename(target, to: work + "/previous") }
        try Files.rename(copy, to: target)
    }

    /// Copies the regular files, and returns the directory that contains `index.html`.
    private func unpack(to copy: String) throws -> String {
        try createDirectories(copy)
        if hasIndex {
            try runTool(["cp", "-R", "--no-dereference", "--no-preserve=all", path + "/.", copy])
        } else if !exists(path + "/.") {
            try checkArchive()
            try runTool([
                "tar", "-xf", path, "-C", copy, "--no-same-owner", "--no-same-permissions",
            ])
        }
        try runTool(["find", copy, "!", "-type", "f", "!", "-type", "d", "-delete"])
        // Element's archives contain a single directory.
        let names = try fileNames(in: copy)
        let candidates = [copy] + (names.count == 1 ? ["\(copy)/\(names[0])"] : [])
        guard let root = candidates.first(where: { WebClientRelease(path: $0).hasIndex }) else {
            throw invalid("it has no index.html")
        }
        return root
    }

    private func checkArchive() throws {
        let list = ["tar", "-tvf", path, "--numeric-owner", "--warning=no-unknown-keyword"]
        guard let listing = try? runTool(list) else { throw invalid("tar cannot read it") }
        var remaining = Self.bytesMax
        // For an absolute path or `..`, tar adds a warning, which also fails this check.
        for line in listing.split(separator: "\n") {
            guard line.first == "-" || line.first == "d",
                let size = line.split(separator: " ").dropFirst(2).first.flatMap({ Int($0) })
            else { throw invalid("it contains a link, a device or a path outside the archive") }
            remaining -= max(size, 4_096)
            guard remaining >= 0 else { throw invalid("it contains more than 1 GiB") }
        }
    }

    private func invalid(_ reason: String) -> SetupError {
        SetupError(
            "Cannot use \(path) as the web client: \(reason). Download element-VERSION.tar.gz "
                + "from https://github.com/element-hq/element-web/releases."
        )
    }
}
