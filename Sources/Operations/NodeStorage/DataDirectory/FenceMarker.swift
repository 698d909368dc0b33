import Primitives

/// The file that keeps a node stopped after its cluster has recovered from the loss of its region.
package enum FenceMarker {
    /// Returns the error with which a fenced node stops.
    package static func failure(in directory: String) -> StartFailure {
        StartFailure(
            .nodeFenced,
            "This node cannot rejoin its cluster, because the cluster has recovered from the loss "
                + "of the node's region. The data and keys in \(directory) are intact. To read "
                + "the data or to reuse the machine, "
                + "see `warbler guide Failures#recover-from-region-loss`."
        )
    }

    /// Creates the marker durably.
    package static func write(in directory: String) throws {
        try TextFile.write(failure(in: directory).message + "\n", to: path(in: directory))
    }

    /// Throws if the directory belongs to a fenced node.
    package static func checkIsAbsent(in directory: String) throws {
        if try TextFile.read(path(in: directory)) != nil { throw failure(in: directory) }
    }

    private static func path(in directory: String) -> String { directory + "/fenced" }
}
