internal import Glibc

/// A large file that is written from front to back, and has its name only once all of it is on disk. What is
/// given up before leaves nothing.
package struct FileDraft: ~Copyable, Sendable {
    private let file: OpenFile
    private let path: String
    package private(set) var count = 0
    private var isPublished = false

    private static func draft(of path: String) -> String { path + ".part" }

    /// What an earlier attempt left is written over. Throws where another one is under way.
    package init(_ path: String) throws(SystemFailure) {
        self.path = path
        let draft = Self.draft(of: path)
        let opened = try OpenFile(draft, O_WRONLY | O_CREAT)
        guard flock(opened.descriptor, LOCK_EX | LOCK_NB) == 0 else {
            throw SystemFailure("another process is writing", path)
        }
        guard ftruncate(opened.descriptor, 0) == 0, fchmod(opened.descriptor, 0o600) == 0 else {
            throw SystemFailure("truncate", draft)
        }
        file = opened
    }

    package mutating func append(_ bytes: [UInt8]) throws(SystemFailure) {
        try file.write(bytes, at: count)
        count += bytes.count
    }

    package consuming func publish() throws(SystemFailure) {
        try file.sync()
        try Files.rename(Self.draft(of: path), to: path)
        isPublished = true
        try Files.syncDirectory(Files.parent(of: path))
    }

    deinit { if !isPublished { try? Files.remove(Self.draft(of: path)) } }
}

/// A large file that is read from front to back.
package struct FileStream: ~Copyable, Sendable {
    private let file: OpenFile
    package private(set) var position = 0
    package let count: Int

    package init(_ path: String) throws(SystemFailure) {
        let opened = try OpenFile(path, O_RDONLY)
        count = Int(try opened.status().st_size)
        file = opened
    }

    /// So many bytes, or fewer where the file ends.
    package mutating func read(_ limit: Int) throws(SystemFailure) -> [UInt8] {
        let bytes = try file.read(limit, at: position)
        position += bytes.count
        return bytes
    }
}

/// A small file that only its owner may read, on disk with its name when this returns.
package func writeOwnFile(_ bytes: [UInt8], to path: String) throws(SystemFailure) {
    try Files.create(path, bytes, replacing: false)
    try Files.syncDirectory(Files.parent(of: path))
}

/// Whole, on disk and under its name when this returns, in the place of an earlier one; or as it was before.
package func replaceFile(_ bytes: [UInt8], at path: String) throws(SystemFailure) {
    var draft = try FileDraft(path)
    try draft.append(bytes)
    try draft.publish()
}

/// Makes the folder when it is not there; its parent must be.
package func makeFolder(_ path: String) throws(SystemFailure) {
    try Files.makeDirectory(path)
    try Files.syncDirectory(Files.parent(of: path))
}

package func removeFile(_ path: String) throws(SystemFailure) { try Files.remove(path) }

/// With all that lies in it, if it is a folder. Nothing happens where there is none.
package func removeTree(_ path: String) throws(SystemFailure) {
    if unlink(path) == 0 || errno == ENOENT { return }
    for name in try fileNames(in: path) { try removeTree("\(path)/\(name)") }
    guard rmdir(path) == 0 else { throw SystemFailure("rmdir", path) }
}

/// What lies in a folder, in order; nothing where there is none.
package func fileNames(in path: String) throws(SystemFailure) -> [String] {
    guard let listing = opendir(path) else {
        if errno == ENOENT { return [] }
        throw SystemFailure("opendir", path)
    }
    defer { closedir(listing) }
    var names: [String] = []
    while let entry = readdir(listing) {
        let name = withUnsafePointer(to: &entry.pointee.d_name) {
            $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
        }
        if name != ".", name != ".." { names.append(name) }
    }
    return names.sorted()
}

/// 0 for a file that has just gone.
package func fileSize(_ path: String) -> Int {
    var status = stat()
    return stat(path, &status) == 0 ? Int(status.st_size) : 0
}

/// Nil when there is no such file.
package func readSmallFile(_ path: String) throws(SystemFailure) -> [UInt8]? {
    try Files.read(path, limit: 1 << 20)
}
