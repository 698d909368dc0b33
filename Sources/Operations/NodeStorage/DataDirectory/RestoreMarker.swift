import Glibc
import Primitives

/// The file that exists in a data directory while a restore is incomplete.
package enum RestoreMarker {
    package static func path(in directory: String) -> String { directory + "/restoring" }

    /// Throws `E-RESTORE-INTERRUPTED` if the marker exists. A node must not start on a partly
    /// restored log, because it cannot distinguish that log from a complete one.
    package static func checkIsAbsent(in directory: String) throws {
        guard access(path(in: directory), F_OK) != 0 else {
            throw StartFailure(
                .restoreInterrupted,
                "A restore into \(directory) was interrupted. Run the same restore "
                    + "command again."
            )
        }
    }
}
