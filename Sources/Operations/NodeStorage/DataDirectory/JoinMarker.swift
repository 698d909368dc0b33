import Glibc
import Primitives

/// The file that marks a data directory while its node joins a cluster.
package enum JoinMarker {
    /// Returns the path of the marker in a data directory.
    package static func path(in directory: String) -> String { directory + "/joining" }

    /// Returns whether a join has started and not finished.
    package static func isInterrupted(_ directory: String) -> Bool {
        access(path(in: directory), F_OK) == 0
    }

    /// Throws if an earlier join was interrupted, because a partly loaded snapshot would look like
    /// a truncated log.
    package static func checkNotInterrupted(_ directory: String) throws {
        guard !isInterrupted(directory) else {
            throw StartFailure(
                .joinInterrupted,
                "An earlier attempt to join a cluster was interrupted. Run the same join "
                    + "command again."
            )
        }
    }
}
