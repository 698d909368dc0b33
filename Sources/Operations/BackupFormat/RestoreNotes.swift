package import Homeserver
import Platform
package import Primitives

extension RestoreNotes {
    package static let fileName = "restore-notes"
    private static let bytesMax = 256 << 20

    /// Returns the notes in a data directory, or nil if the node was never restored.
    package static func read(in directory: String) throws -> RestoreNotes? {
        try readSmallFile("\(directory)/\(fileName)", limit: bytesMax).map {
            try RestoreNotes(versioned: $0[...])
        }
    }

    package func write(in directory: String) throws {
        try replaceFile(withVersion(), at: "\(directory)/\(Self.fileName)")
    }

    /// Returns the former nodes during the week in which a split brain is likely.
    package func nodesToCall(at now: WallTime) -> [NodeChanged] {
        now < restoredAt.adding(milliseconds: 7 * millisecondsPerDay) ? formerNodes : []
    }
}
