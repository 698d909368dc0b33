import Glibc
import Platform

/// A temporary directory for files in transit to or from one target. It is deleted when the last
/// reference is released.
package final class Spool: Sendable {
    let path: String

    /// Creates the directory.
    ///
    /// - Parameter parent: The parent directory, or nil for the system's temporary directory.
    package init(in parent: String? = nil) throws {
        let parent = parent ?? getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        var template = Array("\(parent)/warbler-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            let reason = String(cString: strerror(errno))
            throw StorageError(
                message: "cannot create a temporary directory in \(parent): \(reason)"
            )
        }
        path = String(decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    deinit { try? removeTree(path) }

    /// Removes the spools that a killed process left in `parent`.
    package static func removeLeftovers(in parent: String) {
        for name in (try? fileNames(in: parent)) ?? [] { try? removeTree("\(parent)/\(name)") }
    }
}
