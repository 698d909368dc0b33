import Glibc

/// Functions that read and write the small plain-text files of a data directory.
package enum TextFile {
    private static let bytesMax = 1 << 20

    /// Returns the contents of the file, or nil if it cannot be opened.
    package static func read(_ path: String) -> String? {
        guard let file = fopen(path, "r") else { return nil }
        defer { fclose(file) }
        var text: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while text.count < bytesMax {
            let count = fread(&buffer, 1, buffer.count, file)
            guard count > 0 else { break }
            text += buffer[..<count]
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// Replaces the file atomically. The new contents are durable when this method returns.
    package static func write(_ text: String, to path: String) throws {
        func failure() -> StartFailure {
            let why = String(cString: strerror(errno))
            return StartFailure("E-DISK-IO", "Cannot write \(path): \(why)", exitStatus: 74)
        }
        guard let file = fopen(path + ".new", "w") else { throw failure() }
        let isWritten = fputs(text, file) >= 0 && fflush(file) == 0 && fsync(fileno(file)) == 0
        guard fclose(file) == 0, isWritten, rename(path + ".new", path) == 0 else {
            throw failure()
        }
        try NodeFiles.syncParentDirectory(of: path)
    }
}
