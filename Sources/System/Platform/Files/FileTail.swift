import Glibc

/// A reader of the end of a growing text file. It continues after a log rotation and, unlike
/// `tail -F`, never reads through a symbolic link that replaces the file.
package struct FileTail: ~Copyable {
    private static let readBytes = 1 << 20

    private let directory: OpenDirectory
    private let name: String
    private var file: OpenFile
    private var position: Int

    /// Opens a regular file. Reading starts at most 1 MiB before its end.
    package init(_ path: String) throws(SystemFailure) {
        let parent = try OpenDirectory.containing(path)
        let opened = try parent.regularFile(Files.name(of: path))
        let size = Int(try opened.status().st_size)
        directory = parent
        name = Files.name(of: path)
        position = max(0, size - Self.readBytes)
        file = opened
    }

    /// Returns the next lines, or none if nothing was added.
    package mutating func readLines() throws(SystemFailure) -> [String] {
        let status = try file.status()
        if Int(status.st_size) < position { position = 0 }
        if Int(status.st_size) == position, let named = try directory.status(of: name),
            named.st_ino != status.st_ino, named.st_size > 0
        {
            // The writer has switched to the new file.
            file = try directory.regularFile(name)
            position = 0
        }
        let bytes = try file.read(Self.readBytes, at: position)
        position += bytes.count
        return bytes.split(separator: UInt8(ascii: "\n")).map {
            String(decoding: $0, as: UTF8.self)
        }
    }
}
