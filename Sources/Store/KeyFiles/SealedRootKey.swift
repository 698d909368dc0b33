package import Encryption
internal import Glibc
internal import Platform
internal import Primitives

/// A root key that is stored only in a form that this machine's TPM can decrypt.
///
/// `keys.path` is a link to a file in memory, and `PATH.sealed` is a credential of `systemd-creds`.
/// Root unseals the key once per boot. The node reads an ordinary key file, so it needs no access to
/// the TPM, and an earlier release can read the key too.
package struct SealedRootKey: Sendable {
    /// The variable with which systemd selects a TPM other than the default.
    package static let deviceVariable = "SYSTEMD_TPM2_DEVICE"
    private static let memoryDirectory = "/run/warbler-keys"
    private static let nameOption = "--name=warbler-root-key"

    /// The encrypted credential.
    package let sealedPath: String
    /// The file in memory, which does not exist until the key has been unsealed.
    package let memoryPath: String

    /// Returns nil unless the key file at `path` is a link that `create` has made.
    package init?(at path: String) {
        var (status, buffer) = (stat(), [CChar](repeating: 0, count: 256))
        // Root writes to the target, so no other user may choose it.
        guard lstat(path, &status) == 0, status.st_uid == 0,
            case let count = readlink(path, &buffer, 256), count > 0
        else { return nil }
        memoryPath = String(decoding: buffer[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self)
        sealedPath = path + ".sealed"
        guard Files.parent(of: memoryPath) == Self.memoryDirectory else { return nil }
    }

    /// Whether this process could use a TPM. Since systemd 256, only root can choose the TPM as the
    /// only key of a credential.
    package static var hasTPM: Bool {
        geteuid() == 0 && (getenv(deviceVariable) != nil || access("/dev/tpmrm0", F_OK) == 0)
    }

    /// Seals a random key and discards it. Throws if the TPM cannot be used.
    package static func checkTPM() throws { _ = try seal(SecretKey(drawnBy: Entropy.bytes)) }

    /// Creates a new key that the members of `group` can read once it has been unsealed.
    package static func createFile(at path: String, group: UInt32) throws {
        let sealed = path + ".sealed"
        // Without its link, the file is the remains of an interrupted attempt or of another server.
        _ = rename(sealed, "\(sealed).\(time(nil))")
        try Files.create(sealed, seal(SecretKey(drawnBy: Entropy.bytes)), replacing: false)
        guard chown(sealed, 0, group) == 0,
            symlink("\(memoryDirectory)/\(hexadecimal(Entropy.bytes(8)))", path) == 0
        else { throw SystemFailure("create", path) }
        try Files.syncDirectory(Files.parent(of: path))
    }

    /// Returns the contents of a sealed file, after checking that the TPM decrypts them again.
    package static func seal(_ key: SecretKey) throws -> [UInt8] {
        var text = RootKeyText.encode(key.exposedBytes)
        defer { Cipher.wipe(&text) }
        func seal(toPCRs pcrs: String) throws -> [UInt8] {
            let options = [nameOption, "--with-key=tpm2", "--tpm2-pcrs=" + pcrs, "-", "-"]
            let sealed = try run(["systemd-creds", "encrypt"] + options, input: text)
            var opened = try run(["systemd-creds", "decrypt", nameOption, "-", "-"], input: sealed)
            defer { Cipher.wipe(&opened) }
            guard opened == text else { throw CommandFailure("the TPM returned another key") }
            return sealed
        }
        // A firmware update must not lock the server out, so the key is bound to no measurement.
        // systemd 252 cannot decrypt a credential without PCRs. No boot stage extends PCR 16.
        return try (try? seal(toPCRs: "")) ?? seal(toPCRs: "16")
    }

    /// The command that replaces the file in memory. It needs no program of Warbler, so a systemd
    /// unit that runs it survives a rollback. It contains no single quote and no backslash.
    package var unsealCommand: [String] {
        let script = [
            "umask 077", "keys=\(Self.memoryDirectory)", "mkdir -p $keys",
            // Unlike tmpfs, ramfs is never swapped. A container may lack the privilege to mount it.
            "mountpoint -q $keys || mount -t ramfs ramfs $keys || stat -f -c %T $keys | grep -q tmpfs",
            "chmod 711 $keys", "draft=$(mktemp -p $keys)", #"trap "rm -f $draft" EXIT"#,
            #"systemd-creds decrypt \#(Self.nameOption) "$1" - >$draft"#,
            #"chgrp --reference="$1" $draft"#, "chmod 640 $draft", #"mv -T $draft "$2""#,
        ]
        return ["/bin/sh", "-ec", script.joined(separator: "; "), "unseal", sealedPath, memoryPath]
    }

    /// Makes the key readable at its path, unless it already is. This requires root.
    ///
    /// - Parameter again: Whether to replace a key that is already in memory.
    package func unseal(again: Bool = false) throws {
        guard again || access(memoryPath, F_OK) != 0 else { return }
        do { _ = try Self.run(unsealCommand, input: []) } catch {
            throw CommandFailure(
                "Cannot unseal the root key \(sealedPath): \(error). If the TPM was cleared or "
                    + "replaced, install your copy of the key, as `warbler guide "
                    + "Security#protect-the-root-key` describes."
            )
        }
    }

    /// Runs a program whose three streams are files in memory, and returns its output.
    private static func run(_ arguments: [String], input: [UInt8]) throws -> [UInt8] {
        var files: [Int32] = []
        defer { for file in files { close(file) } }
        for bytes in [input, [], []] { files.append(try makeMemoryFile(bytes)) }
        lseek(files[0], 0, SEEK_SET)
        func contents(of file: Int32) -> [UInt8] {
            var bytes = [UInt8](repeating: 0, count: 16_384)
            let count = pread(file, &bytes, 16_384, 0)
            bytes.removeLast(16_384 - max(count, 0))
            return bytes
        }
        let status = try Subprocess(
            arguments,
            input: .descriptor(files[0]),
            output: .descriptor(files[1]),
            error: .descriptor(files[2])
        ).wait()
        guard status == .exited(0) else {
            let lines = String(decoding: contents(of: files[2]), as: UTF8.self).split(
                separator: "\n"
            )
            throw CommandFailure(lines.last.map { String($0) } ?? "\(arguments[0]) \(status)")
        }
        return contents(of: files[1])
    }
}
