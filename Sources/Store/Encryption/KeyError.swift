package import Primitives

/// An error in loading or changing keys, with a code, a message and a remedy for the administrator.
///
/// The codes are listed in `Specs/Reference/ErrorCodes.md` and are never reused.
package struct KeyError: Error, Equatable, Sendable, CustomStringConvertible {
    package let code: ErrorCode
    package let message: String
    package let remedy: String

    package init(_ code: ErrorCode, _ message: String, remedy: String) {
        self.code = code
        self.message = message
        self.remedy = remedy
    }

    /// The message followed by the remedy, as complete sentences.
    package var fullMessage: String { "\(message). \(remedy)." }

    package var description: String { "\(code): \(fullMessage)" }
}
