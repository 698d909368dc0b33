/// The error thrown for intact data in a format that this release does not know.
///
/// Unlike corruption, it must never cause a repair, because every copy of the data has the same
/// format. The node stops with `E-NODE-VERSION`.
package struct UnsupportedFormat: Error, Equatable, Sendable, CustomStringConvertible {
    /// What was found and where, as a sentence without a final full stop.
    package let description: String

    package init(_ description: String) { self.description = description }

    /// Returns nil if `error` shows malformed data rather than an unknown kind or version.
    ///
    /// - Parameter subject: The data that was decoded, such as "Log entry 7 of partition 3". The
    ///   caller must have verified its digest or checksum.
    package init?(_ error: DecodeError, in subject: String) {
        switch error {
        case .unknownKind, .unknownVersion:
            self.init("\(subject) has a format that this release does not support (\(error))")
        default: return nil
        }
    }
}
