import Glibc
import KeyFiles

/// A folder for files that are on their way to or from one target. It goes with its last user.
package final class Spool: Sendable {
    let path: String

    /// - Parameter place: Nil for where this machine keeps such things.
    package init(in place: String? = nil) throws {
        let place = place ?? getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        var template = Array("\(place)/warbler-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            let why = String(cString: strerror(errno))
            throw RcloneError(message: "cannot create a temporary directory in \(place): \(why)")
        }
        path = String(decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    deinit { try? removeTree(path) }

    /// What a process that was killed has left.
    package static func removeLeftovers(in place: String) {
        for name in (try? fileNames(in: place)) ?? [] { try? removeTree("\(place)/\(name)") }
    }
}
