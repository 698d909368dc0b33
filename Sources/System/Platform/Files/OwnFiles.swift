import Glibc

/// The number of symbolic links that Linux follows in one path.
private let linksMax = 40

/// Whether root has started this process as the service account, with the ambient capability
/// `CAP_DAC_READ_SEARCH`. The service account is then another user, and must not choose what the
/// process reads.
private let readsForRoot: Bool = {
    let line = kernelFileLines("/proc/self/status").first { $0.hasPrefix("CapAmb:") }
    let capabilities: UInt64 = line.flatMap { UInt64($0.suffix(16), radix: 16) } ?? 0
    return capabilities & 0b100 != 0
}()

/// Throws unless an entry belongs to root, to `user` or to the user who ran `sudo`.
private func checkOwner(
    _ status: stat,
    of path: String,
    user: uid_t = readsForRoot ? 0 : geteuid(),
    remedy: String
) throws(SystemFailure) {
    let invoker = getenv("SUDO_UID").flatMap { uid_t(String(cString: $0)) }
    let owner = status.st_uid
    guard owner != 0, owner != user, owner != invoker else { return }
    let reason = "it belongs to another user (ID \(owner)); \(remedy)"
    throw SystemFailure("cannot use", path, code: EPERM, reason: reason)
}

/// Returns `path` as an absolute path without symbolic links. The file need not exist.
///
/// - Throws: If the path leads through a link that another user has created.
package func resolvingOwnLinks(_ path: String) throws(SystemFailure) -> String {
    var pending = Files.components(of: path)
    var resolved: [String] = []
    if !path.hasPrefix("/") {
        guard let current = getcwd(nil, 0) else { throw SystemFailure("getcwd", path) }
        defer { free(current) }
        resolved = Files.components(of: String(cString: current))
    }
    var links = 0
    while !pending.isEmpty {
        let name = pending.removeFirst()
        if name == ".." { _ = resolved.popLast() }
        if name == "." || name == ".." { continue }
        let current = "/" + (resolved + [name]).joined(separator: "/")
        var status = stat()
        guard lstat(current, &status) == 0, status.st_mode & S_IFMT == S_IFLNK else {
            resolved.append(name)
            continue
        }
        try checkOwner(status, of: current, remedy: "specify a path without this symbolic link")
        links += 1
        guard links <= linksMax else { throw SystemFailure("open", path, code: ELOOP) }
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(current, &buffer, Int(PATH_MAX))
        guard count >= 0 else { throw SystemFailure("readlink", current) }
        let target = String(decoding: buffer[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self)
        if target.hasPrefix("/") { resolved = [] }
        pending = Files.components(of: target) + pending
    }
    return "/" + resolved.joined(separator: "/")
}

/// Reads a file whose contents the caller trusts. Returns nil if it does not exist.
///
/// - Throws: If another user could have placed or changed the file, or if it exceeds `limit` bytes.
package func readOwnFile(_ given: String, limit: Int) throws(SystemFailure) -> [UInt8]? {
    let path = try resolvingOwnLinks(given)
    var status = stat()
    if lstat(path, &status) != 0, errno == ENOENT { return nil }
    let file = try OpenDirectory.withoutLinks(Files.parent(of: path)).regularFile(
        Files.name(of: path)
    )
    status = try file.status()
    try checkOwner(status, of: path, remedy: "if you trust the file, use your own copy of it")
    guard status.st_mode & S_IWOTH == 0 else {
        let reason = "every user can change it; if you trust the file, run `chmod 600` on it"
        throw SystemFailure("cannot use", path, code: EPERM, reason: reason)
    }
    guard status.st_size <= limit else { throw SystemFailure("read", path, code: EFBIG) }
    return try file.readAll(limit: Int(status.st_size))
}

/// Durably creates a directory for the output of a command, unless it exists.
///
/// - Throws: If another user has placed the directory, or a link that leads to it.
package func ensureOwnDirectory(_ given: String) throws(SystemFailure) {
    let path = try resolvingOwnLinks(given)
    if mkdir(path, 0o700) == 0 { return try Files.syncDirectory(Files.parent(of: path)) }
    var status = stat()
    guard errno == EEXIST, lstat(path, &status) == 0 else { throw SystemFailure("mkdir", path) }
    try checkOwner(status, of: path, user: geteuid(), remedy: "specify a new directory")
}
