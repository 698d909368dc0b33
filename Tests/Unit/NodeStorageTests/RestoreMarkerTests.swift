import NodeStorage
import Primitives
import Testing

/// Tests that a data directory is refused while it contains the restore marker.
@Suite("The restore marker")
struct RestoreMarkerTests {
    @Test("A data directory is refused while it contains the marker")
    func interruptedRestore() throws {
        try withTemporaryDirectory { directory in
            try RestoreMarker.checkIsAbsent(in: directory)
            try TextFile.write("", to: RestoreMarker.path(in: directory))
            expectStartFailure(.restoreInterrupted) {
                try RestoreMarker.checkIsAbsent(in: directory)
            }
        }
    }
}
