import Configuration
import Glibc
import KeyFiles
import NodeStorage
import Platform
import Primitives

/// Restarts this program as the owner of the data directory if root has started it. Files that root
/// created there would be unusable for the service. Only root can unseal a root key, so that comes first.
///
/// - Parameter isServing: Whether the process will run a node. A node keeps only the privilege to
///   listen on ports below 1024. A single operation keeps only the privilege to read the files that
///   root has named, such as a recovery file.
func switchToOwnerOfData(_ configuration: Configuration, isServing: Bool) throws(StartFailure) {
    if geteuid() == 0, configuration.keys.provider == .file {
        do { try SealedRootKey(at: configuration.keys.path)?.unseal() } catch {
            throw StartFailure(.keyUnreadable, "\(error)")
        }
    }
    var data = stat()
    guard geteuid() == 0, stat(configuration.data.directory, &data) == 0, data.st_uid != 0 else {
        return
    }
    let entry = getpwuid(data.st_uid)?.pointee
    var arguments = [
        "setpriv", "--reuid=\(data.st_uid)", "--regid=\(entry?.pw_gid ?? data.st_gid)",
        entry == nil ? "--clear-groups" : "--init-groups",
    ]
    // A container may lack the privilege. The privilege to write any file is no substitute, because
    // the owner of the directory could redirect a write with a symbolic link.
    let (number, name) = isServing ? (10, "net_bind_service") : (2, "dac_read_search")
    if boundingCapabilities >> number & 1 == 1 {
        arguments += ["--inh-caps=+\(name)", "--ambient-caps=+\(name)"]
    }
    if isServing, let entry { setenv("HOME", entry.pw_dir, 1) }
    arguments.append(resolvedPath("/proc/self/exe") ?? CommandLine.arguments[0])
    _ = withCStrings(arguments + CommandLine.arguments.dropFirst()) { execvp("setpriv", $0) }
    throw StartFailure(
        .config,
        "Cannot run setpriv to switch to the owner of \(configuration.data.directory). Run this "
            + "command as that user."
    )
}

/// The Linux capabilities that this process can pass on, as a bit mask.
private var boundingCapabilities: UInt64 {
    let line = (try? TextFile.read("/proc/self/status"))?.split(separator: "\n")
        .first { $0.hasPrefix("CapBnd:") }
    return line.flatMap { UInt64($0.suffix(16), radix: 16) } ?? 0
}
