internal import Encryption
internal import Glibc
import Platform
import Primitives

/// The check that a data directory contains no planted symbolic link.
package enum DataDirectoryLinks {
    /// The number of directory levels to check below each entry that the server owns. The key is
    /// the entry's name up to its first hyphen. Administrators may keep other entries here, such as
    /// a link to a certificate. Uploaded files are too many to list, and are checked when opened.
    private static let depths: [String: Int] = [
        "before": 3, "divergence": 0, "fenced": 0, "identity": 0, "joining": 0, "keys": 1,
        "lock": 0, "log": 2, "loss": 0, "mark": 0, "media": 1, "rebuild": 2, "recovered": 2,
        "recovering": 0, "restoring": 1, "scrub": 0, "seal": 0, "search": 2, "seeded": 0,
        "state": 2, "thumbnails": 1, "usage": 0,
    ].merging(sealedNames.map { ($0, 0) }, uniquingKeysWith: max)

    private static let sealedNames: [String] =
        DirectorySeal.File.allCases.map(\.rawValue) + DirectorySeal.Cache.allCases.map(\.rawValue)

    /// Throws `E-NODE-TAMPERED` if one of the server's files or subdirectories is a symbolic link.
    /// The path of the data directory itself may contain links.
    package static func checkAreAbsent(in directory: String) throws {
        // An unreadable directory is reported when the node opens it.
        for name in (try? fileNames(in: directory)) ?? [] {
            let word = String(name.prefix { $0 != "-" })
            if let depth = depths[word] { try check("\(directory)/\(name)", depth: depth) }
        }
    }

    private static func check(_ path: String, depth: Int) throws {
        var status = stat()
        if lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFLNK {
            throw KeyError(
                .nodeTampered,
                "The data directory contains the symbolic link \(path)",
                remedy: "If you created the link, replace it with its target or with a bind "
                    + "mount. Otherwise, delete it and check who can write to the data volume"
            )
        }
        guard depth > 0 else { return }
        for name in (try? fileNames(in: path)) ?? [] {
            try check("\(path)/\(name)", depth: depth - 1)
        }
    }
}
