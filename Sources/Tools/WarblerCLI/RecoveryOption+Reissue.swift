import AdminDefinitions
import AdminProtocol
import ArgumentParser
import Backups
import Encryption
import Glibc
import KeyFiles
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
            Terminal.note(
                "Waiting for a new base backup in \(name), then pinning the earlier data.\n"
            )
            do {
                let target = try old.open(name)
                while (try? target.newestManifest(signedBy: BackupTrust([signer]))) == nil,
                    try isShipping(to: name, target, on: node)
                { sleep(1) }
                // A thief could stall the target to have a forgery pinned as its newest backup.
                if (try? target.newestManifest(signedBy: BackupTrust([signer]))) == nil,
                    try node.call(\.backupStatus).targets.contains(where: { $0.target == name })
                {
                    throw ArchiveError.unreachable(
                        "it has no backup with the new key; repair it, or stop it to pin it as it is"
                    )
                }
                guard let pins = try target.pins(replacing: earlier, with: signer, key: old.key)
                else {
                    throw ArchiveError.unrecognized("this machine finds no backup there")
                }
                new.pins.formUnion(pins)
            } catch let exit as ExitCode { throw exit } catch {
                failures += "\n  \(name): \(error)"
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
                + "still trusts the stolen key; use it only for earlier snapshot files.\n"
        )
        guard !failures.isEmpty else { return }
        throw Outcome.fail(
            "The new file cannot restore earlier data from these targets:\(failures)\nIf you need "
                + "that data, fix the cause, copy \(kept) to \(path) and run `warbler backup reissue`.",
            Outcome.checkFailed
        )
    }

    /// Returns whether the cluster is writing to a target that this machine can read.
    private func isShipping(
        to name: String,
        _ target: BackupTarget,
        on node: NodeOptions
    ) throws -> Bool {
        try target.storage.read(BackupTarget.identity) != nil
            && node.call(\.backupStatus).targets.contains { $0.target == name && $0.error == nil }
    }
}
