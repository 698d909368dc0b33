import AdminProtocol
import Encryption
import Primitives
import Platform

/// A location to which backups are written. It has the following layout.
///
/// - `backup-id`: Identifies the target, because a different disk may be mounted at the same path.
/// - `manifests/TERM-NUMBER`: The last few signed manifests, which list the valid objects.
/// - `merged/NUMBER-TERM`: Large objects with the log entries of all partitions, kept permanently.
/// - `log/NUMBER-TERM`: Small objects with newer entries, deleted some days after they are merged.
/// - `keys/NUMBER-TERM`: Keys. Replaced objects are deleted after a week.
/// - `media/SHA-256`: Encrypted uploaded files, deleted after they are removed from the server.
package struct BackupTarget: Sendable {
    package let storage: any BackupStorage

    private static let retainedManifests = 16
    private static let identity = "backup-id"

    package init(_ storage: any BackupStorage) { self.storage = storage }

    /// The kind of an object. The raw value is the name of its directory.
    package enum Kind: String, Sendable, CaseIterable {
        case manifests, merged, log, keys, media
    }

    /// Pads a number with zeros, so that names sort in numeric order.
    private static func padded(_ number: UInt64) -> String {
        let text = String(number)
        return String(repeating: "0", count: max(0, 16 - text.count)) + text
    }

    package static func object(_ kind: Kind, _ number: UInt64, term: UInt64) -> String {
        "\(kind)/\(padded(number))-\(padded(term))"
    }

    /// Returns the term of the leader that wrote the named manifest.
    private static func term(of name: String) -> UInt64 { UInt64(name.prefix { $0 != "-" }) ?? 0 }

    private static func name(of manifest: BackupManifest) -> String {
        "\(Kind.manifests)/\(padded(manifest.term))-\(padded(manifest.number))"
    }

    // MARK: Target identity

    /// Creates any missing directories, tests that files can be written, read and deleted, and
    /// returns the target's ID.
    ///
    /// - Parameter id: The ID to assign if the target has none.
    package func prepare(id: [UInt8]) throws -> [UInt8] {
        // An older backup is refused before the first write. The caller reports corrupt manifests.
        do { _ = try newestManifest(signedBy: nil) } catch ArchiveError.corrupt {}
        try storage.prepare(Kind.allCases.map(\.rawValue))
        let text = Array("Warbler writes here.\n".utf8)
        try storage.write(text, as: "canary")
        let read = try storage.read("canary")
        try storage.remove("canary")
        guard read == text else {
            throw ArchiveError.corrupt(
                "the target failed a write test: the data read back differs from the data "
                    + "written"
            )
        }
        if let known = try readIdentity() { return known }
        try take(over: id)
        return id
    }

    /// Assigns a new ID to the target, so that the cluster that used it before can no longer write
    /// to it.
    package func take(over id: [UInt8]) throws {
        try storage.write(Array((hexadecimal(id) + "\n").utf8), as: Self.identity)
    }

    private func readIdentity() throws -> [UInt8]? {
        try storage.read(Self.identity).flatMap {
            hexadecimalBytes(String(decoding: $0, as: UTF8.self).filter { !$0.isNewline })
        }
    }

    /// Throws if the target does not have the given ID, in which case nothing may be written to it.
    package func check(id: [UInt8]) throws {
        guard try readIdentity() == id else {
            throw ArchiveError.unrecognized(
                "the backup-id file of the target is missing or has changed; check "
                    + "that the target is mounted on this node and that a restored server "
                    + "has not taken it over"
            )
        }
    }

    // MARK: Manifests

    /// Returns the newest readable manifest, or nil if the target has no backup. Throws if
    /// manifests exist but none is valid for this cluster.
    ///
    /// - Parameter term: If not nil, only manifests of earlier terms are considered.
    /// - Parameter isStrict: Whether to throw instead of falling back to an older manifest, which
    ///   would omit the newest data.
    package func newestManifest(
        signedBy signer: BackupSigner.PublicKey?,
        before term: UInt64? = nil,
        isStrict: Bool = false
    ) throws -> BackupManifest? {
        var firstError: ArchiveError?
        var older: ArchiveError?
        for (name, _) in try storage.files(in: Kind.manifests.rawValue).reversed()
        where term.map({ Self.term(of: name) < $0 }) ?? true {
            let manifest: BackupManifest
            do {
                guard let bytes = try storage.read("\(Kind.manifests)/\(name)") else {
                    throw RcloneError(message: "the manifest \(name) is listed but cannot be read")
                }
                try BackupManifest.checkVersion(of: bytes)
                manifest = try BackupManifest(bytes, signedBy: signer)
                // A manifest that was copied to another name must not pass as a newer one.
                guard Self.name(of: manifest) == "\(Kind.manifests)/\(name)" else { continue }
            } catch let error as ArchiveError {
                if case .olderVersion = error { older = older ?? error }
                // Fall back to an older manifest if this one is corrupt, but not if its transfer
                // failed.
                firstError = firstError ?? .corrupt("\(Kind.manifests)/\(name): \(error)")
                continue
            }
            guard isStrict, let firstError else { return manifest }
            let time = utc(manifest.state.clock.wallTime)
            throw ArchiveError.corrupt(
                "\(firstError). The backup is intact up to \(time). To restore the "
                    + "intact part, specify an earlier time with --to."
            )
        }
        if let firstError { throw older ?? firstError }
        return nil
    }

    package func write(_ manifest: BackupManifest, signedBy signer: BackupSigner) throws {
        try storage.write(try manifest.signed(by: signer), as: Self.name(of: manifest))
        // Prune only occasionally, because remote targets are slow.
        guard manifest.number.isMultiple(of: UInt64(Self.retainedManifests)) else { return }
        let names = try storage.files(in: Kind.manifests.rawValue).map(\.name)
        for (era, names) in Dictionary(grouping: names, by: { Self.term(of: $0) >> 32 }) {
            // Keep the last manifest of each earlier era, so that the history from before a restore
            // remains available.
            let isOwn = era == manifest.era
            for name in names.dropLast(isOwn ? Self.retainedManifests : 1) {
                try storage.remove("\(Kind.manifests)/\(name)")
            }
        }
    }

    /// Removes up to `countMax` objects with numbers below `first`. Returns whether no such object
    /// remains.
    package func remove(_ kind: Kind, below first: UInt64, countMax: Int) throws -> Bool {
        let old = try storage.files(in: kind.rawValue).prefix { name, _ in
            UInt64(name.prefix { $0 != "-" }).map { $0 < first } ?? false
        }
        for (name, _) in old.prefix(countMax) { try storage.remove("\(kind)/\(name)") }
        return old.count <= countMax
    }

    /// The total size of the target's objects, in bytes.
    package var size: Int {
        get throws {
            try Kind.allCases.reduce(0) { sum, kind in
                try storage.files(in: kind.rawValue).reduce(sum) { $0 + $1.bytes }
            }
        }
    }
}
