import AdminProtocol
import Encryption
import Primitives
import Platform

/// A place that backups are shipped to, and what lies there.
///
///     backup-id               which place this is: another disk may lie under its name
///     manifests/TERM-NUMBER   what counts, signed; the last few
///     merged/NUMBER-TERM      records of all partitions, in large objects, for ever
///     log/NUMBER-TERM         what came since, in small ones; they go some days after they were merged
///     keys/NUMBER-TERM        keys; those that were replaced go after a week
///     media/SHA-256           uploaded files, encrypted; they go when they were removed
package struct BackupTarget: Sendable {
    package let storage: any BackupStorage

    private static let manifestsKept = 16
    private static let identity = "backup-id"

    package init(_ storage: any BackupStorage) { self.storage = storage }

    package enum Kind: String, Sendable, CaseIterable {
        case manifests, merged, log, keys, media
    }

    /// With zeros in front: in order of their names is in order of their numbers.
    private static func padded(_ number: UInt64) -> String {
        let text = String(number)
        return String(repeating: "0", count: max(0, 16 - text.count)) + text
    }

    package static func object(_ kind: Kind, _ number: UInt64, term: UInt64) -> String {
        "\(kind)/\(padded(number))-\(padded(term))"
    }

    /// Of who wrote a manifest.
    private static func term(of name: String) -> UInt64 { UInt64(name.prefix { $0 != "-" }) ?? 0 }

    private static func name(of manifest: BackupManifest) -> String {
        "\(Kind.manifests)/\(padded(manifest.term))-\(padded(manifest.number))"
    }

    // MARK: Which place

    /// Makes the folders where they are not there, sees to it that what is written can be read and deleted, and says which
    /// place it is.
    ///
    /// - Parameter id: For one that is new.
    package func prepare(id: [UInt8]) throws -> [UInt8] {
        // An older backup is refused before the first write. The caller reports corrupt manifests.
        do { _ = try newestManifest(signedBy: nil) } catch ArchiveError.damaged {}
        try storage.prepare(Kind.allCases.map(\.rawValue))
        let text = Array("Warbler writes here.\n".utf8)
        try storage.write(text, as: "canary")
        let read = try storage.read("canary")
        try storage.remove("canary")
        guard read == text else {
            throw ArchiveError.damaged(
                "the target failed a write test: the data read back differs from the data "
                    + "written"
            )
        }
        if let known = try readIdentity() { return known }
        try take(over: id)
        return id
    }

    /// Another cluster goes on here from now on: the one that was here is refused.
    package func take(over id: [UInt8]) throws {
        try storage.write(Array((hexadecimal(id) + "\n").utf8), as: Self.identity)
    }

    private func readIdentity() throws -> [UInt8]? {
        try storage.read(Self.identity).flatMap {
            hexadecimalBytes(String(decoding: $0, as: UTF8.self).filter { !$0.isNewline })
        }
    }

    /// Throws where it is not the one that was prepared: then nothing may be written.
    package func check(id: [UInt8]) throws {
        guard try readIdentity() == id else {
            throw ArchiveError.foreign(
                "the backup-id file of the target is missing or has changed; check "
                    + "that the target is mounted on this node and that a restored server "
                    + "has not taken it over"
            )
        }
    }

    // MARK: Manifests

    /// The newest one that can be read; nil where nothing was ever shipped. Throws where there are some, and none is of
    /// these servers.
    ///
    /// - Parameters:
    ///   - term: Nil for all; else only earlier ones count.
    ///   - isStrict: Throws also where an earlier one had to do: what was shipped since would be missing.
    package func newestManifest(
        signedBy signer: BackupSigner.PublicKey?,
        before term: UInt64? = nil,
        isStrict: Bool = false
    ) throws -> BackupManifest? {
        var trouble: ArchiveError?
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
                // A copy under another name is no later one.
                guard Self.name(of: manifest) == "\(Kind.manifests)/\(name)" else { continue }
            } catch let error as ArchiveError {
                if case .olderVersion = error { older = older ?? error }
                // An earlier one will do for a damaged one, and not for one that did not come through.
                trouble = trouble ?? .damaged("\(Kind.manifests)/\(name): \(error)")
                continue
            }
            guard isStrict, let trouble else { return manifest }
            let moment = utc(manifest.state.clock.wallTime)
            throw ArchiveError.damaged(
                "\(trouble). The backup is intact up to \(moment). To restore the "
                    + "intact part, specify an earlier time with --to."
            )
        }
        if let trouble { throw older ?? trouble }
        return nil
    }

    package func write(_ manifest: BackupManifest, signedBy signer: BackupSigner) throws {
        try storage.write(try manifest.signed(by: signer), as: Self.name(of: manifest))
        // Now and then: a remote place takes its time.
        guard manifest.number.isMultiple(of: UInt64(Self.manifestsKept)) else { return }
        let names = try storage.files(in: Kind.manifests.rawValue).map(\.name)
        for (era, names) in Dictionary(grouping: names, by: { Self.term(of: $0) >> 32 }) {
            // Where the cluster was restored, what it was before can be had, too.
            let isOwn = era == manifest.era
            for name in names.dropLast(isOwn ? Self.manifestsKept : 1) {
                try storage.remove("\(Kind.manifests)/\(name)")
            }
        }
    }

    /// Removes some objects below a number. Returns whether none is left.
    package func remove(_ kind: Kind, below first: UInt64, countMax: Int) throws -> Bool {
        let old = try storage.files(in: kind.rawValue).prefix { name, _ in
            UInt64(name.prefix { $0 != "-" }).map { $0 < first } ?? false
        }
        for (name, _) in old.prefix(countMax) { try storage.remove("\(kind)/\(name)") }
        return old.count <= countMax
    }

    /// Bytes of all that lies here.
    package var size: Int {
        get throws {
            try Kind.allCases.reduce(0) { sum, kind in
                try storage.files(in: kind.rawValue).reduce(sum) { $0 + $1.bytes }
            }
        }
    }
}
