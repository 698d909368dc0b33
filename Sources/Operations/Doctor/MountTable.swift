/// The mounted file systems of a process, as `/proc/self/mountinfo` lists them.
///
/// It finds the file system of a path without accessing the path, which could block on a network
/// mount.
package struct MountTable: Sendable {
    /// One mounted file system.
    package struct Mount: Sendable {
        /// The device number, as MAJOR:MINOR.
        package let device: String
        package let type: String
        let directory: String
        let options: [String]
    }

    private let mounts: [Mount]

    /// Parses the text of `/proc/self/mountinfo`, and ignores malformed lines.
    ///
    /// - SeeAlso: proc_pid_mountinfo(5).
    package init(_ text: String) {
        mounts = text.split(separator: "\n").compactMap { line in
            let fields = line.split(separator: " ", omittingEmptySubsequences: false)
            guard let dash = fields.dropFirst(6).firstIndex(of: "-"), dash + 3 < fields.count
            else { return nil }
            return Mount(
                device: String(fields[2]),
                type: String(fields[dash + 1]),
                directory: Self.unescaped(fields[4]),
                options: fields[dash + 3].split(separator: ",").map(String.init)
            )
        }
    }

    /// Returns the file system that contains an absolute path without symbolic links.
    package func mount(of path: String) -> Mount? {
        // Of several mounts on one directory, the last one hides the others.
        mounts.reversed().filter {
            $0.directory == "/" || (path + "/").hasPrefix($0.directory + "/")
        }
        .max { $0.directory.utf8.count < $1.directory.utf8.count }
    }

    /// Decodes the octal escapes with which the kernel writes a path.
    static func unescaped(_ path: Substring) -> String {
        [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")]
            .reduce(String(path)) { $0.replacing($1.0, with: $1.1) }
    }
}
