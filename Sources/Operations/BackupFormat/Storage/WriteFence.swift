import Platform

/// The right to change a backup target, which can pass to another node at any time.
///
/// Successive writers share file names, such as `erased-keys` and the names of uploaded files. A
/// former writer would replace its successor's file with an outdated or truncated one.
package protocol WriteFence: Sendable {
    /// The Raft term in which the right was acquired.
    var term: UInt64 { get }
    /// Blocks until the right is confirmed, and throws if it has ended.
    func confirm() throws
    /// Whether the right is known to have ended. This property does not block.
    var isRevoked: Bool { get }
}

extension WriteFence {
    /// Confirms the right to write a file, unless its name contains this fence's term. A leader that
    /// has just lost its quorum can thus still store its last log entries and their manifest.
    func confirmWrite(of name: String) throws {
        let numbers = Files.name(of: name).split(separator: "-").compactMap { UInt64($0) }
        let writer: UInt64? =
            switch BackupTarget.Kind(rawValue: Files.parent(of: name)) {
            case .manifests: numbers.first
            case .base, .merged, .log, .keys: numbers.last
            case .media, nil: nil
            }
        if writer.map({ $0 % BackupManifest.firstTerm(of: 1) }) != term { try confirm() }
    }
}
