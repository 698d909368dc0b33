/// An error in loading or changing keys, with a code, a message and a remedy for the administrator.
///
/// The codes are listed in `Specs/Reference/Formats/Keyring.md` and are never reused.
package struct KeyError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The stable error codes.
    package enum Code: String, Sendable, CaseIterable {
        /// The root key is missing, unreadable or not a key.
        case rootUnavailable = "E-KEY-UNREADABLE"
        /// Other users can read the root key file.
        case rootExposed = "E-KEY-PERMISSIONS"
        /// The root key is on the same file system as the data that it protects.
        case rootOnDataFileSystem = "E-KEY-SAME-FILESYSTEM"
        /// The root key decrypts none of the key ring's slots. No data was changed.
        case wrongRoot = "E-KEY-MISMATCH"
        /// Both generations of the key ring are corrupt.
        case ringCorrupt = "E-KEYRING-CORRUPT"
        /// The key ring is intact, but has a format version that this release does not know.
        case ringUnsupported = "E-NODE-VERSION"
        /// The key ring is older than one this node has already used.
        case ringRolledBack = "E-KEYRING-ROLLBACK"
        /// A file in the data directory is not as the node wrote it.
        case tampered = "E-NODE-TAMPERED"
        /// The key ring is missing, or one already exists where a new one is to be created.
        case ringMissing = "E-KEYRING-MISSING"
        /// The key ring's current state does not allow the change.
        case ringRefused = "E-KEYRING-STATE"
        /// The files of the key ring cannot be read, written or locked.
        case ringUnusable = "E-KEYRING-IO"
        /// The cluster key ring and the log belong to different clusters.
        case wrongCluster = "E-KEYRING-WRONG-CLUSTER"
        /// A file or row refers to an epoch that is not in the key ring.
        case unknownEpoch = "E-KEY-UNKNOWN-EPOCH"
        /// An encrypted store contains an unencrypted file.
        case plaintextFile = "E-KEY-PLAINTEXT-FILE"
        /// The root key provider does not respond.
        case providerUnreachable = "E-KEY-PROVIDER"
    }

    package let code: Code
    package let message: String
    package let remedy: String

    package init(_ code: Code, _ message: String, remedy: String) {
        self.code = code
        self.message = message
        self.remedy = remedy
    }

    /// The exit status from `sysexits.h`: 75 (temporary failure) if the provider is unreachable,
    /// otherwise 78 (configuration error).
    package var exitStatus: Int32 { code == .providerUnreachable ? 75 : 78 }

    /// The message followed by the remedy, as complete sentences.
    package var fullMessage: String { "\(message). \(remedy)." }

    package var description: String { "\(code.rawValue): \(fullMessage)" }
}
