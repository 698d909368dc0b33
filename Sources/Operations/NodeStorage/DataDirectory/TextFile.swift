import Glibc
import Platform
import Primitives

/// Functions that read and write the small plain-text files of a data directory.
package enum TextFile {
    private static let bytesMax = 1 << 20

    /// Returns the contents of the file, or nil if it does not exist.
    ///
    /// - Throws: `E-DISK-IO` if the file is unreadable. Callers treat a missing file as the sign of
    ///   a new node, so the two cases must not be confused.
    package static func read(_ path: String) throws -> String? {
        func failure() -> StartFailure {
            let why = String(cString: strerror(errno))
            return StartFailure(
                .diskIO,
                "Cannot read \(path): \(why). Check the disk and the permissions of the file."
            )
        }
        guard let file = fopen(path, "r") else {
            guard errno == ENOENT || errno == ENOTDIR else { throw failure() }
            return nil
        }
        defer { fclose(file) }
        var text: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while text.count < bytesMax {
            let count = fread(&buffer, 1, buffer.count, file)
            guard count > 0 else { break }
            text += buffer[..<count]
        }
        guard ferror(file) == 0 else { throw failure() }
        return String(decoding: text, as: UTF8.self)
    }

    /// Replaces the file atomically. The new contents are durable when this method returns.
    package static func write(_ text: String, to path: String) throws {
        do { try replaceFile(Array(text.utf8), at: path) } catch {
            throw StartFailure(
                .diskIO,
                "Cannot write \(path): \(String(cString: strerror(error.code)))"
            )
        }
    }
}
