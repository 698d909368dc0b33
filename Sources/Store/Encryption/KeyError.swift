/// Why keys are not at hand: a code an operator can look up, what happened, and the way out.
///
/// The codes are listed in `Specs/Reference/Formats/Keyring.md` and are never given a second meaning.
package struct KeyError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Code: String, Sendable, CaseIterable {
        /// The root key is missing, unreadable or not a key.
        case rootUnavailable = "E-KEY-UNREADABLE"
        /// The root key's file can be read by others.
        case rootExposed = "E-KEY-PERMISSIONS"
        /// The root key lies on the file system it protects.
        case rootBesideData = "E-KEY-SAME-FILESYSTEM"
        /// No slot of the key ring opens with this root key. The data is untouched.
        case wrongRoot = "E-KEY-MISMATCH"
        /// Both generations of the key ring are damaged.
        case ringDamaged = "E-KEYRING-CORRUPT"
        /// The key ring is older than one this node has already used.
        case ringRolledBack = "E-KEYRING-ROLLBACK"
        /// There is no key ring where one is expected, or one where none may be.
        case ringMissing = "E-KEYRING-MISSING"
        /// A change of the key ring that its present state does not allow.
        case ringRefused = "E-KEYRING-STATE"
        /// The files of the key ring cannot be read, written or locked.
        case ringUnusable = "E-KEYRING-IO"
        /// The cluster's ring is not that of the cluster whose log lies beside it.
        case foreignRing = "E-KEYRING-WRONG-CLUSTER"
        /// A file or row names an epoch whose key is not in the ring.
        case unknownEpoch = "E-KEY-UNKNOWN-EPOCH"
        /// A file without encryption in an encrypted store.
        case plaintextFile = "E-KEY-PLAINTEXT-FILE"
        /// The provider of the root key does not answer.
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

    /// What the process exits with: 75 (try again) when a provider is away, else 78
    /// (configuration), as in sysexits.h.
    package var exitStatus: Int32 { code == .providerUnreachable ? 75 : 78 }

    /// The message followed by the remedy, as complete sentences.
    package var fullMessage: String { "\(message). \(remedy)." }

    package var description: String { "\(code.rawValue): \(fullMessage)" }
}
