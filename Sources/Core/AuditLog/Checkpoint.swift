package import Encryption
import MatrixModel
import Primitives

/// A statement of the size and root hash of a Merkle tree (<https://c2sp.org/tlog-checkpoint>),
/// encoded as a signed note (<https://c2sp.org/signed-note>).
package struct Checkpoint: Hashable, Sendable {
    /// The name of the log.
    package let origin: String
    package let size: UInt64
    package let root: Digest
    /// The exact signed text, including the signatures.
    package let note: String

    /// Returns nil if `note` is not a valid checkpoint. Use `CheckpointKey` to verify the
    /// signature.
    package init?(note: String) {
        let lines = note.split(separator: "\n", omittingEmptySubsequences: false)
        guard lines.count >= 6, lines[3].isEmpty, lines.last == "",
            let size = UInt64(lines[1]), size <= Int64.max,
            let root = Base64.decode(String(lines[2])), root.count == Digest.count
        else { return nil }
        origin = String(lines[0])
        self.size = size
        self.root = Digest(root)
        self.note = note
        guard note.hasPrefix(body) else { return nil }
    }

    fileprivate static func body(_ origin: String, _ size: UInt64, _ root: Digest) -> String {
        "\(origin)\n\(size)\n\(Base64.padded(root.bytes))\n"
    }

    fileprivate var body: String { Self.body(origin, size, root) }

    package func matches(_ tree: MerkleTree) -> Bool { size == tree.size && root == tree.root }
}

/// The public key that verifies a cluster's checkpoints.
package struct CheckpointKey: Hashable, Sendable, CustomStringConvertible {
    private static let ed25519: UInt8 = 1

    package let name: String
    fileprivate let bytes: [UInt8]

    fileprivate init(name: String, bytes: [UInt8]) {
        self.name = name
        self.bytes = bytes
    }

    /// Parses the format of `description`.
    package init?(_ text: String) {
        let text = text.filter { !$0.isNewline }
        let parts = text.split(separator: "+", maxSplits: 2)
        guard parts.count == 3, let key = Base64.decode(String(parts[2])) else { return nil }
        self.init(name: String(parts[0]), bytes: Array(key.dropFirst()))
        guard description == text else { return nil }
    }

    package var description: String {
        "\(name)+\(hexadecimal(id))+\(Base64.padded([Self.ed25519] + bytes))"
    }

    fileprivate var id: [UInt8] {
        Array(Cipher.sha256(Array("\(name)\n".utf8) + [Self.ed25519] + bytes).prefix(4))
    }

    fileprivate var signatureStart: String { "\u{2014} \(name) " }

    package func hasSigned(_ checkpoint: Checkpoint) -> Bool {
        guard checkpoint.origin == name, let key = VerifyKey(bytes) else { return false }
        return checkpoint.note.split(separator: "\n").dropFirst(3).contains { line in
            guard line.hasPrefix(signatureStart),
                let signed = Base64.decode(String(line.dropFirst(signatureStart.count))),
                signed.starts(with: id)
            else { return false }
            return key.isValid(Array(signed.dropFirst(id.count)), of: Array(checkpoint.body.utf8))
        }
    }

    /// Returns whether `signature` confirms the per-entry keys of an entry bundle.
    package func hasSigned(_ entryKeys: EntryKeyBundle, with signature: [UInt8]) -> Bool {
        VerifyKey(bytes)?.isValid(signature, of: entryKeys.signedBytes) ?? false
    }
}

/// A signer of checkpoints. Its key is the same on every node, and changes only after a compromise.
package struct CheckpointSigner: Sendable {
    package let key: CheckpointKey
    private let secret: SigningKey

    /// - Parameter seed: The server's seed, from which the signing key is derived.
    package init(of server: String, seed: SecretKey) {
        let derived = Cipher.derive(from: seed, for: .auditCheckpoint)
        guard let secret = derived.withExposedBytes({ SigningKey(version: "1", seed: $0) }) else {
            preconditionFailure("cannot create a signing key from the secret")
        }
        self.secret = secret
        key = CheckpointKey(name: "\(server)/audit", bytes: secret.publicKey)
    }

    package func sign(_ tree: MerkleTree) -> Checkpoint {
        let body = Checkpoint.body(key.name, tree.size, tree.root)
        guard let signature = try? secret.sign(Array(body.utf8)),
            let signed = Checkpoint(
                note: "\(body)\n\(key.signatureStart)\(Base64.padded(key.id + signature))\n"
            )
        else { preconditionFailure("cannot sign or parse the new audit checkpoint") }
        return signed
    }

    package func sign(_ entryKeys: EntryKeyBundle) -> [UInt8] {
        guard let signature = try? secret.sign(entryKeys.signedBytes) else {
            preconditionFailure("Ed25519 signing failed")
        }
        return signature
    }
}
