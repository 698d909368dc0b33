import CCMark
import Glibc
import Primitives

/// A renderer of untrusted Markdown for the `formatted_body` of a message.
package enum Markdown {
    private static let costMax = 4 << 20

    /// Renders CommonMark as HTML that contains no image and none of the text's own HTML.
    ///
    /// Only HTTP, HTTPS and mailto links remain links. A text that is too expensive to parse is
    /// returned as preformatted text.
    package static func html(_ text: String) -> String {
        guard cost(of: text) <= costMax else { return preformatted(text) }
        let rendered = WMD_html(text, text.utf8.count)
        defer { free(rendered) }
        var html = Array(String(cString: rendered).utf8)
        if html.last == UInt8(ascii: "\n") { html.removeLast() }
        // Character references can produce combining marks that the source did not contain.
        guard !CombiningMarks.exceedLimit(in: html[...]) else { return preformatted(text) }
        return String(decoding: html, as: UTF8.self)
    }

    /// Estimates the work that is not linear in libcmark 0.30. Each bracket can scan the text or
    /// copy a link reference, and each line visits all open blocks, which one line can nest.
    private static func cost(of text: String) -> Int {
        var (brackets, lines, length, longest) = (0, 0, 0, 0)
        for byte in text.utf8 {
            length += 1
            longest = max(longest, length)
            switch Unicode.Scalar(byte) {
            case "[", "<": brackets += 1
            case "\n", "\r": (lines, length) = (lines + 1, 0)
            default: break
            }
        }
        return brackets * text.utf8.count + lines * longest
    }

    private static func preformatted(_ text: String) -> String {
        var html = "<pre>".unicodeScalars
        for scalar in text.unicodeScalars {
            switch scalar {
            case "&": html += "&amp;".unicodeScalars
            case "<": html += "&lt;".unicodeScalars
            case ">": html += "&gt;".unicodeScalars
            default: html.append(scalar)
            }
        }
        return String(html) + "</pre>"
    }
}
