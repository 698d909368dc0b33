package import Configuration
import Glibc
package import Primitives

/// An email with a text part, an HTML part and an optional inline logo.
///
/// Every string may be hostile. The encoding validates or escapes each one, so that it cannot add
/// a header, a recipient or a part.
///
/// - SeeAlso: RFC 5322, RFC 2045 to RFC 2047, RFC 3834 and RFC 8058.
package struct MIMEMessage: Sendable {
    /// An image that the HTML part refers to as `logoURL`.
    package struct Logo: Sendable {
        let bytes: [UInt8]
        let type: String

        /// - Parameter type: The media type, such as `image/png`.
        package init(bytes: [UInt8], type: String) { (self.bytes, self.type) = (bytes, type) }
    }

    /// The value of the `src` attribute that shows the logo.
    package static let logoURL = "cid:" + logoID
    private static let logoID = "logo@warbler"
    private static let lineBytesMax = 76
    /// The input of one encoded word, which must fit on a line after "Subject: ".
    private static let wordBytesMax = 39
    private static let headerScalarsMax = 256
    /// The limit of a value that cannot be split. No line may exceed 998 bytes.
    private static let tokenBytesMax = 700

    package let senderName: String
    package let to: String
    package let subject: String
    package let text: String
    package let html: String
    package let id: String
    package let date: WallTime
    package var logo: Logo?
    /// The URL that ends the subscription when it receives a POST request.
    package var unsubscribeURL: String?
    /// The language tag of the text.
    package var language: String?

    /// Creates a message.
    ///
    /// - Parameter id: The local part of `Message-ID`. Use the same value in every attempt, so that
    ///   a mailbox can discard a repeated message.
    package init(
        senderName: String,
        to: String,
        subject: String,
        text: String,
        html: String,
        id: String,
        date: WallTime
    ) {
        (self.senderName, self.to, self.subject) = (senderName, to, subject)
        (self.text, self.html, self.id, self.date) = (text, html, id, date)
    }

    /// Returns the message in ASCII with CRLF line endings, or nil if `to` is not a valid address.
    package func encoded(from sender: MailboxAddress) -> [UInt8]? {
        guard let recipient = MailboxAddress(to) else { return nil }
        var lines = [
            "From: \(Self.headerText(senderName, quote: "\""))", " <\(sender.text)>",
            "To: \(recipient.text)",
            "Subject: \(Self.headerText(subject, quote: ""))",
            "Date: \(formattedDate)",
            "Message-ID: <\(Self.token(id))@\(sender.domain)>",
            "Auto-Submitted: auto-generated",
            // Microsoft Exchange uses this header instead of Auto-Submitted.
            "X-Auto-Response-Suppress: OOF, AutoReply",
            "MIME-Version: 1.0",
        ]
        if let language { lines.append("Content-Language: \(Self.token(language))") }
        if let unsubscribeURL, Self.token(unsubscribeURL) == unsubscribeURL {
            lines.append("List-Unsubscribe: <\(unsubscribeURL)>")
            lines.append("List-Unsubscribe-Post: List-Unsubscribe=One-Click")
        }
        var page = Self.part(html, subtype: "html")
        if let logo {
            page = Self.multipart(
                "related",
                parameters: " type=\"text/html\";",
                [page, Self.part(logo)]
            )
        }
        lines += Self.multipart("alternative", [Self.part(text, subtype: "plain"), page])
        return Array((lines.joined(separator: "\r\n") + "\r\n").utf8)
    }

    // MARK: Headers

    private var formattedDate: String {
        var (seconds, parts) = (time_t(date.milliseconds / 1_000), tm())
        gmtime_r(&seconds, &parts)
        // The process keeps the C locale, so the names are in English.
        var buffer = [CChar](repeating: 0, count: 64)
        let count = strftime(&buffer, buffer.count, "%a, %d %b %Y %H:%M:%S +0000", &parts)
        return String(decoding: buffer.prefix(count).map { UInt8($0) }, as: UTF8.self)
    }

    /// Removes everything that could end a header or a value in angle brackets.
    private static func token(_ text: String) -> String {
        let safe = text.utf8.prefix(tokenBytesMax).filter {
            (0x21...0x7E).contains($0) && !"<>\"\\".utf8.contains($0)
        }
        return String(decoding: safe, as: UTF8.self)
    }

    /// Returns free text as one short ASCII line between `quote`, or otherwise as encoded words.
    private static func headerText(_ text: String, quote: String) -> String {
        let scalars = text.unicodeScalars.prefix(headerScalarsMax).map { scalar -> Unicode.Scalar in
            scalar.properties.generalCategory == .control || scalar.properties.isWhitespace
                ? " " : scalar
        }
        if scalars.count <= lineBytesMax - "Subject: ".count,
            scalars.allSatisfy({ $0.isASCII && !"\"\\=".unicodeScalars.contains($0) })
        {
            return quote + String(String.UnicodeScalarView(scalars)) + quote
        }
        var words: [[UInt8]] = [[]]
        for scalar in scalars {
            if words[words.count - 1].count + UTF8.width(scalar) > wordBytesMax { words.append([]) }
            words[words.count - 1] += scalar.utf8
        }
        return words.map { "=?utf-8?B?\(Base64.padded($0))?=" }.joined(separator: "\r\n ")
    }

    // MARK: Parts

    private static func multipart(
        _ subtype: String,
        parameters: String = "",
        _ parts: [[String]]
    ) -> [String] {
        // Neither quoted-printable nor Base64 can produce "=_".
        let boundary = "=_" + subtype
        var lines = [
            "Content-Type: multipart/\(subtype);\(parameters) boundary=\"\(boundary)\"", "",
        ]
        for part in parts { lines += ["--\(boundary)"] + part }
        return lines + ["--\(boundary)--"]
    }

    private static func part(_ logo: Logo) -> [String] {
        let step = lineBytesMax / 4 * 3
        let headers = [
            "Content-Type: \(token(logo.type))", "Content-Transfer-Encoding: base64",
            "Content-ID: <\(logoID)>", "Content-Disposition: inline", "",
        ]
        return headers
            + stride(from: 0, to: logo.bytes.count, by: step).map {
                Base64.padded(logo.bytes[$0...].prefix(step))
            }
    }

    private static func part(_ text: String, subtype: String) -> [String] {
        var lines = [
            "Content-Type: text/\(subtype); charset=utf-8",
            "Content-Transfer-Encoding: quoted-printable", "",
        ]
        let (digits, equals) = (Array("0123456789ABCDEF".utf8), UInt8(ascii: "="))
        for source in Array(text.utf8).split(
            separator: UInt8(ascii: "\n"),
            omittingEmptySubsequences: false
        ) {
            var line: [UInt8] = []
            for index in source.indices {
                // An escape and a soft line break need four bytes.
                if line.count + 4 > lineBytesMax {
                    lines.append(String(decoding: line, as: UTF8.self) + "=")
                    line = []
                }
                let byte = source[index]
                let isTrailingSpace = byte == 0x20 && index + 1 == source.endIndex
                if byte >= 0x20, byte <= 0x7E, byte != equals, !isTrailingSpace {
                    line.append(byte)
                } else {
                    line += [equals, digits[Int(byte >> 4)], digits[Int(byte & 15)]]
                }
            }
            lines.append(String(decoding: line, as: UTF8.self))
        }
        return lines
    }
}
