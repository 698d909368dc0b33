package import Homeserver
import MultiRaft
import Primitives
import Projections
import Sync

/// Reads what an import has stored from the local replica.
extension ReadService {
    /// Returns nil unless an import has been opened.
    package func importState() throws -> ImportState? { try view().reader(.control).importState() }

    /// Returns the `translation` of a `TokenImported`.
    package func importedToken(_ name: [UInt8]) throws -> [UInt8]? {
        try view().reader(.control).importedToken(name)
    }

    /// Whether the server may have imported data. It is true if the state cannot be read.
    var isImported: Bool {
        do { return try importState() != nil } catch { return true }
    }

    /// Parses a position of Synapse. Returns nil if the server was not imported.
    func synapseToken(_ text: String) -> SynapseToken? {
        SynapseToken(text).flatMap { isImported ? $0 : nil }
    }
}
