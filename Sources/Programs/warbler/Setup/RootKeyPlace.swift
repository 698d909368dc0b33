import ArgumentParser
import Configuration
import Glibc
import KeyFiles

/// The place in which `warbler setup` creates the root key of a new node.
enum RootKeyPlace: Equatable {
    /// The configuration directory, in a form that only the TPM can decrypt.
    case tpm
    /// The configuration directory, even if it is on the same disk as the data.
    case dataDisk
    /// A file on another device.
    case file(String)

    /// Parses the value of `--root-key`.
    init(_ text: String) throws {
        try require(
            text == "data-disk" || text.contains("/"),
            "--root-key must be `data-disk` or the path of a file, such as /mnt/keys/root.key."
        )
        self = text == "data-disk" ? .dataDisk : .file(fullPath(text))
    }

    var path: String? { if case .file(let path) = self { path } else { nil } }

    /// Returns the place for a node that has no data yet, or the reason why none protects the disk.
    ///
    /// - Parameter given: The administrator's choice, which takes precedence over a TPM.
    static func choose(
        given: RootKeyPlace?,
        for planned: Configuration
    ) -> Result<RootKeyPlace, SetupError> {
        let path = given?.path ?? planned.keys.path
        guard given != .dataDisk else { return .success(.dataDisk) }
        guard SealedRootKey(at: path) == nil else { return .success(.tpm) }
        var reason = ""
        if given == nil, !exists(path) {
            reason = " Only root can seal it, on a machine that has a TPM."
            if SealedRootKey.hasTPM {
                do {
                    try SealedRootKey.checkTPM()
                    return .success(.tpm)
                } catch {
                    reason =
                        " The TPM cannot seal it (\(error)). `apt-get install tpm2-tools` installs "
                        + "the libraries that systemd-creds needs."
                }
            }
        }
        let (key, data) = (existingAncestor(of: path), existingAncestor(of: planned.data.directory))
        if fileStatus(key)?.st_dev == fileStatus(data)?.st_dev {
            return .failure(
                SetupError(
                    "The root key \(path) would be on the data disk, so a stolen disk could be "
                        + "decrypted." + reason
                )
            )
        }
        let kind = try? runTool(["stat", "--file-system", "--format=%T", key])
        guard exists(path) || !["tmpfs\n", "ramfs\n"].contains(kind ?? "") else {
            return .failure(SetupError("The root key \(path) would be lost at the next reboot."))
        }
        return .success(.file(path))
    }

    /// Creates the key at `path` unless it exists, and makes it readable by the server.
    func createKey(at path: String, for user: ServiceUser?) throws {
        if !exists(path), SealedRootKey(at: path) == nil {
            if self.path != nil { try createDirectories(parent(of: path)) }
            if self == .tpm {
                try SealedRootKey.createFile(at: path, group: user?.group ?? 0)
            } else {
                try RootKeySource.createFile(at: path)
                if let user, chown(path, 0, user.group) | chmod(path, 0o640) != 0 {
                    throw SetupError(cannot: "set the permissions of \(path)")
                }
            }
        }
        try SealedRootKey(at: path)?.unseal()
    }
}
