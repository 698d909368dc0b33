import ArgumentParser
import Glibc

/// Returns the beginning of a text file without final white space.
///
/// - Parameter byteLimit: More than the server accepts, so that it rejects a file that is too long.
func textOfFile(_ path: String, byteLimit: Int) throws -> String {
    func failure() -> ExitCode {
        Outcome.fail("Cannot read \(path): \(String(cString: strerror(errno))).", Outcome.usage)
    }
    guard let file = fopen(path, "re") else { throw failure() }
    defer { fclose(file) }
    var bytes = [UInt8](repeating: 0, count: byteLimit)
    var count = Int(fread(&bytes, 1, bytes.count, file))
    guard ferror(file) == 0 else { throw failure() }
    while count > 0, bytes[count - 1] <= 0x20 { count -= 1 }
    return String(decoding: bytes[..<count], as: UTF8.self)
}
