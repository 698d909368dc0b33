import Foundation
import Programs
import Testing

/// A temporary file system of a few megabytes that a test can fill.
///
/// It is mounted in the mount namespace of a helper process and accessed through `/proc`. It
/// disappears when that process exits, so the rest of the machine does not see it and nothing is
/// left behind.
struct SmallDisk {
    /// The path through which the file system is accessed.
    let path: String
    private let mountPoint: String
    private let holder: Program

    private struct NoMount: Error, CustomStringConvertible {
        var description: String
    }

    /// Whether this machine permits the mount.
    static let isPossible: Bool = {
        guard let disk = try? SmallDisk(megabytes: 1) else { return false }
        disk.remove()
        return true
    }()

    /// Mounts the file system. Throws if neither root privileges nor user namespaces permit a
    /// mount.
    init(megabytes: Int) throws {
        let point = NSTemporaryDirectory() + "small-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: point, withIntermediateDirectories: true)
        var failures: [String] = []
        for namespaces in [["--user", "--map-root-user", "--mount"], ["--mount"]] {
            let (holder, output) = try Self.startHolder(namespaces, point, megabytes)
            if output.hasPrefix("mounted") {
                mountPoint = point
                path = "/proc/\(holder.id)/root\(point)"
                self.holder = holder
                return
            }
            holder.finish()
            failures.append(output)
        }
        try? FileManager.default.removeItem(atPath: point)
        throw NoMount(description: "no file system can be mounted here: \(failures)")
    }

    /// Starts the helper process and returns it with its output, which shows whether the mount
    /// succeeded. The process runs until its standard input is closed.
    private static func startHolder(
        _ namespaces: [String],
        _ point: String,
        _ megabytes: Int
    ) throws -> (Program, String) {
        // The shell replaces itself with `cat`, so the process that keeps running has the known
        // process ID.
        let script =
            "mount -t tmpfs -o size=\(megabytes)m none '\(point)' 2>&1 && echo mounted && exec cat"
        let arguments = ["unshare"] + namespaces + ["sh", "-c", script]
        let holder = try Program(arguments, readsErrors: true)
        return (holder, String(decoding: holder.read(), as: UTF8.self))
    }

    func remove() {
        holder.finish()
        try? FileManager.default.removeItem(atPath: mountPoint)
    }
}
