import AdminProtocol
import ArgumentParser
import BackupFormat
import Encryption
import MatrixModel
import Platform
import Primitives

/// The replacement of the recovery file after the server keys were stolen.
extension RecoveryOption {
    /// Replaces the recovery file with one that trusts the cluster's new signer, and pins what the
    /// stolen signers have written. If there is no recovery file, it prints the remedy.
    func reissue(for node: NodeOptions) throws {
        guard var old = try read() else {
            return Terminal.note(
                "Existing recovery files trust the stolen key and cannot restore later backups. Run "
                    + "`warbler backup reissue --recovery-file FILE` now for each of them.\n"
            )
        }
        let cluster = try node.call(\.backupSigner)
        try checkServer(of: old, is: cluster)
        // An outdated node must not put a stolen signer back.
        guard let signer = cluster.current, signer != old.signer, !old.stolen.contains(signer)
        else {
            return Terminal.note("The recovery file \(path) is up to date.\n")
        }
        var earlier = old.trust ?? BackupTrust([])
        earlier.signers += cluster.stolen.subtracting(old.stolen)
        old.stolen.formUnion(cluster.stolen)
        var new = old
        new.signer = signer
        var failures = ""
        for name in old.targets {
            let status = try awaitBaseBackup(in: name, on: node)
            Terminal.note("Pinning the earlier data in \(name).\n")
            do {
                guard
                    let pins = try old.open(name).pins(
                        replacing: earlier,
                        with: signer,
                        key: old.key,
                        isActive: status != nil
                    )
                else {
                    throw ArchiveError.unrecognized("this machine finds no backup there")
                }
                new.pins.formUnion(pins)
            } catch {
                failures += "\n  \(name): \(error)"
                if let cause = status?.error { failures += " (\(cause))" }
            }
        }
        let kept = "\(path).before-\(hexadecimal(Array(signer.bytes.prefix(4))))"
        do {
            let text = try RecoveryFile.text(at: path) ?? old.text(for: cluster.serverName)
            try replaceFile(Array(old.replacingTrust(in: text).utf8), at: kept)
            try replaceFile(Array(new.replacingTrust(in: text).utf8), at: path)
        } catch { throw Outcome.fail("\(error)", Outcome.refused) }
        Terminal.note(
            "Issued a new recovery file in \(path). Replace all stored copies with it. \(kept) "
                + "still trusts the stolen key; use it only for earlier snapshot files, and for a "
                + "target that has no base backup with the new keys yet.\n"
        )
        guard !failures.isEmpty else { return }
        throw Outcome.fail(
            "The new file cannot restore earlier data from these targets:\(failures)\nIf you need "
                + "that data, fix the cause, copy \(kept) to \(path) and run `warbler backup reissue`.",
            Outcome.checkFailed
        )
    }

    /// The number of consecutive errors after which a target counts as stalled. The removal of a
    /// node can cause a few.
    private static var errorsMax: Int { 8 }

    /// Waits until a target has a backup with the new keys, or has stalled. Returns its last status,
    /// or nil if the cluster does not back up to it.
    private func awaitBaseBackup(
        in name: String,
        on node: NodeOptions
    ) throws -> BackupStatusResponse.Target? {
        let progress = ProgressLine(isShown: !node.json)
        defer { progress.end() }
        var (status, errors) = (try node.call(\.backupStatus), 0)
        while let target = status.targets.first(where: { $0.target == name }) {
            errors = target.error == nil || target.failedDrill != nil ? 0 : errors + 1
            let isComplete = target.restorableUntil != nil && target.newBaseBytes == nil
            if isComplete || errors == Self.errorsMax { return target }
            progress.show([
                "waiting_for_base_backup": .string(name),
                "uploaded_bytes": .integer(target.newBaseBytes ?? 0),
                "lag_seconds": target.lagSeconds.map { JSONValue.integer($0) } ?? .null,
            ])
            status = try node.call(\.backupWatch)
        }
        return nil
    }
}
