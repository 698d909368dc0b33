import Encryption

/// The per-entry keys of one entry bundle, in the form that the server signs.
///
/// The Merkle tree does not cover these keys. Without the signature, anyone could replace a key in
/// an export with zeros, and the entry would appear to be lawfully erased.
package struct EntryKeyBundle: Sendable {
    /// The directory of an export that contains the keys.
    package static let directory = "entry-keys"

    let signedBytes: [UInt8]

    package init(_ entryKeys: [[UInt8]], of entries: [[UInt8]]) {
        // A checkpoint contains no zero byte, so neither signature is valid for the other purpose.
        signedBytes =
            Array("warbler/audit/entry-keys/1\0".utf8) + Cipher.sha256(Tiles.bundle(entries))
            + Cipher.sha256(Tiles.bundle(entryKeys))
    }
}
