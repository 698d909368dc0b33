import ArgumentParser
import Glibc

/// Returns the beginning of a text file without final white space.
///
/// - Parameter byteLimit: More than the server accepts, so that it rejects a file that is too long.
func textOfFile(_ path: String, byteLimit: Int) throws -> String {
    var bytes = try bytesOfFile(path, byteLimit: byteLimit)
    while let last = bytes.last, last <= 0x20 { bytes.removeLast() }
    return String(decoding: bytes, as: UTF8.self)
}

/// Returns the first `byteLimit` bytes of a file.
func bytesOfFile(_ path: String, byteLimit: Int) throws -> [UInt8] {
    func failure() -> ExitCode {
        Outcome.fail("Cannot read \(path): \(String(cString: strerror(errno))).", Outcome.usage)
    }
    guard let file = fopen(path, "re") else { throw failure() }
    defer { fclose(file) }
    var bytes = [UInt8](repeating: 0, count: byteLimit)
    let count = Int(fread(&bytes, 1, bytes.count, file))
    guard ferror(file) == 0 else { throw failure() }
    return Array(bytes[..<count])
}
