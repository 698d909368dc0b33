import AdminProtocol
import Configuration
import Encryption
import Glibc
import KeyFiles
import Platform
import Primitives

/// The part of a root key rotation that the server cannot perform, because it may not write to its
/// key provider.
struct RootKeyRotation {
    let node: NodeOptions

    /// Rotates to the key in `file`, or else generates a key and replaces the node's key file.
    func run(newKey file: String?) throws -> RootKeyRotationResponse {
        guard try node.login() == nil else {
            throw Outcome.fail(
                "A root key cannot be rotated remotely. Run the command on the node.",
                Outcome.usage
            )
        }
        guard let file else { return try replaceKeyFile(with: SecretKey(drawnBy: Entropy.bytes)) }
        let text = file == "-" ? Array((readLine() ?? "").utf8) : try readSmallFile(file)
        guard let key = text.flatMap(RootKeyText.key) else {
            throw Outcome.fail(
                "\(file) does not contain a root key. Generate one with `openssl rand -hex 32`.",
                Outcome.usage
            )
        }
        // An administrator who stored the key in the linked file would change it only until a reboot.
        let isSealed = configuration.flatMap { SealedRootKey(at: $0.keys.path) } != nil
        return try isSealed ? replaceKeyFile(with: key) : send(key)
    }

    /// The node's configuration, or nil if it is unknown. The path of the key comes from this file,
    /// so that the server cannot redirect root's write.
    private var configuration: Configuration? {
        guard let file = node.configurationFile,
            let loaded = try? Configuration.load(file: file, environment: environment()),
            loaded.adminSocketPath == (try? node.socketPath())
        else { return nil }
        return loaded
    }

    private func send(_ key: SecretKey) throws -> RootKeyRotationResponse {
        try node.call(\.keysRotateRoot, .init(key: hexadecimal(key.exposedBytes)))
    }

    private func replaceKeyFile(with key: SecretKey) throws -> RootKeyRotationResponse {
        func refusal(_ reason: String) -> any Error {
            Outcome.fail(
                "Cannot replace the root key file: \(reason). Nothing was changed. To install a "
                    + "key yourself, use --new-key (`warbler guide Incidents#replace-a-root-key`).",
                Outcome.usage
            )
        }
        guard let configuration else {
            throw refusal("the node's configuration is unknown; pass --config")
        }
        let sealed = SealedRootKey(at: configuration.keys.path)
        let path = sealed?.sealedPath ?? configuration.keys.path
        var old = stat()
        guard configuration.keys.provider == .file, lstat(path, &old) == 0,
            old.st_mode & S_IFMT == S_IFREG
        else { throw refusal("the key is not stored in a regular file") }
        guard configuration.cluster.seeds.isEmpty || sealed != nil else {
            throw refusal("the other seeds may share \(path)")
        }
        // The draft is locked, which excludes a concurrent rotation.
        var draft = try FileDraft(path)
        guard fchown(draft.descriptor, old.st_uid, old.st_gid) == 0,
            fchmod(draft.descriptor, old.st_mode & 0o777) == 0
        else { throw refusal("only root can give the new file the owner of \(path)") }
        try draft.append(
            sealed == nil ? RootKeyText.encode(key.exposedBytes) : SealedRootKey.seal(key)
        )
        // After an interrupted rotation, the sealed key is newer than the one in memory.
        try sealed?.unseal(again: true)
        _ = try send(key)
        try draft.publish()
        try sealed?.unseal(again: true)
        return try send(key)
    }
}
