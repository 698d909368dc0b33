import Platform

/// The right to change a backup target, which can pass to another node at any time.
///
/// Successive writers share file names, such as `erased-keys` and the names of uploaded files. A
/// former writer would replace its successor's file with an outdated or truncated one.
package protocol WriteFence: Sendable {
    /// Blocks until the right is confirmed, and throws if it has ended.
    func confirm() throws
    /// Whether the right is known to have ended. This property does not block.
    var isRevoked: Bool { get }
}

extension WriteFence {
    /// Confirms the right to write a file, unless the file's name contains a term. A leader that
    /// has just lost its quorum can thus still store its last log entries and their manifest.
    func confirmWrite(of name: String) throws {
        switch BackupTarget.Kind(rawValue: Files.parent(of: name)) {
        case .manifests, .base, .merged, .log, .keys: return
        case .media, nil: try confirm()
        }
    }
}

extension BackupTarget {
    /// Returns this target with a fence for its shared files and for all deletions.
    package func fenced(by fence: any WriteFence) -> Self {
        var storage = storage
        storage.fence = fence
        return BackupTarget(storage)
    }
}
