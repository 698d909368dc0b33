import Encryption
import Primitives

/// A plain-text report that the server signs. Anyone with the recovery file can verify that it was
/// not modified.
package enum SignedReport {
    private static let signaturePrefix = "Signature: "

    package static func sign(_ text: String, by signer: BackupSigner) throws -> String {
        text + signaturePrefix + hexadecimal(try signer.signature(of: Array(text.utf8))) + "\n"
    }

    /// Returns whether the report has a valid signature from `signer`.
    package static func isGenuine(_ report: String, of signer: BackupTrust) -> Bool {
        // The line endings may have been converted in transit.
        let report = report.filter { $0 != "\r" }.replacingLineEnds
        guard let start = report.ranges(of: signaturePrefix).last else { return false }
        let digits = report[start.upperBound...].filter { !$0.isWhitespace }
        guard let signature = hexadecimalBytes(digits) else { return false }
        return signer.isSignature(signature, of: Array(report[..<start.lowerBound].utf8))
    }
}

extension String {
    /// The string with CRLF replaced by LF. Swift treats `\r\n` as a single `Character`.
    fileprivate var replacingLineEnds: String {
        String(map { $0 == "\r\n" ? "\n" : $0 })
    }
}
