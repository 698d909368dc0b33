/// An error from a key-value store or the system below it. Messages name files and column families,
/// but never keys or values.
package struct StoreError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The category of a store error.
    package enum Code: String, Sendable, CaseIterable {
        /// Stored bytes fail their checksum or cannot be parsed.
        case corruption
        /// The operating system failed a read, a write or a sync. A failed sync is fatal.
        case ioError
        /// The disk is full (`ENOSPC`) or a quota is exceeded. This is fatal for the log database.
        case noSpace
        /// A file header fails authentication, because the data key or the store is wrong or the
        /// bytes were altered.
        case wrongKey
        /// A file was written with a data key that is not in the key ring.
        case unknownEpoch
        /// A file in an encrypted store is not encrypted.
        case plaintext
        /// Another process holds the database, or the store is stalled.
        case busy
        /// A programming error, such as an unknown family, an invalid range or a rejected option.
        case invalid
        case closed
        /// The rows exist but must not be served, because their log is corrupt.
        case withheld
        case notFound
    }

    package let code: Code
    package let message: String

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    package var description: String { "\(code.rawValue): \(message)" }
}
