import Encryption
import Primitives

/// A page for people, signed by the servers: whoever has the recovery file can tell whether a word was changed.
package enum SignedPage {
    private static let mark = "Signature: "

    package static func sign(_ text: String, by signer: BackupSigner) throws -> String {
        text + mark + hexadecimal(try signer.signature(of: Array(text.utf8))) + "\n"
    }

    /// Whether a page is as these servers wrote it.
    package static func isGenuine(_ page: String, of signer: BackupSigner.PublicKey) -> Bool {
        // Files that went through other hands may have other line ends.
        let page = page.filter { $0 != "\r" }.replacingLineEnds
        guard let start = page.ranges(of: mark).last else { return false }
        let digits = page[start.upperBound...].filter { !$0.isWhitespace }
        guard let signature = hexadecimalBytes(digits) else { return false }
        return signer.isSignature(signature, of: Array(page[..<start.lowerBound].utf8))
    }
}

extension String {
    /// `\r\n` is one character.
    fileprivate var replacingLineEnds: String {
        String(map { $0 == "\r\n" ? "\n" : $0 })
    }
}
