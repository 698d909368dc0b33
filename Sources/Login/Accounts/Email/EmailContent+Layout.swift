package import Egress
package import GatewayCore
package import Homeserver
import Localization
package import Primitives

/// The layout of all email. It uses tables and inline styles, which every mail program supports,
/// and loads nothing from the network.
extension EmailContent {
    private static let accent = "#1f5fd0"
    private static let smallStyle = "margin:12px 0 0;font-size:14px;color:#566070"
    private static let table = #"<table role="presentation" cellpadding="0" cellspacing="0""#

    /// Returns the message with its text and HTML parts.
    ///
    /// - Parameter id: The local part of the `Message-ID`.
    package func message(
        to address: EmailAddress,
        id: String,
        date: WallTime,
        branding: Branding
    ) -> MIMEMessage {
        var message = MIMEMessage(
            senderName: singleLine(branding.name),
            to: address.raw,
            subject: subject,
            text: text(branding),
            html: html(branding),
            id: id,
            date: date
        )
        message.logo = branding.emailLogo
        message.unsubscribeURL = unsubscribeURL
        message.language = language.rawValue
        return message
    }

    /// Returns the text part.
    package func text(_ branding: Branding) -> String {
        var blocks = paragraphs
        blocks += list.map {
            ["* " + $0.text, $0.detail, $0.url].compactMap { $0 }.joined(separator: "\n  ")
        }
        if let button, let url = button.url { blocks.append("\(button.label)\n\(url)") }
        var footer = ["-- ", singleLine(branding.name)]
        if let contact = branding.supportContact {
            footer.append(language.t("Support: \(contact)"))
        }
        if let unsubscribeURL { footer += ["", language.t("Unsubscribe"), unsubscribeURL] }
        return (blocks + notes + [footer.joined(separator: "\n")]).joined(separator: "\n\n") + "\n"
    }

    /// Returns the HTML part.
    package func html(_ branding: Branding) -> String {
        let logo = """
            <td style="padding-right:12px"><img src="\(MIMEMessage.logoURL)" alt="" height="40" \
            style="display:block;max-width:160px;object-fit:contain;background:#fff"></td>
            """
        return """
            <!DOCTYPE html>
            <html lang="\(language.rawValue)"><head><meta charset="utf-8">
            <meta name="viewport" content="width=device-width,initial-scale=1">
            <title>\(escaped(subject))</title></head>
            <body style="margin:0;padding:24px 12px;background:#f3f5f8"><div role="main">
            \(Self.table) align="center" width="100%" style="max-width:560px;table-layout:fixed;\
            font:16px/1.5 'Segoe UI',Roboto,Helvetica,Arial,sans-serif;color:#1b2230;\
            word-break:break-word">
            <tr><td style="padding:24px;background:#fff;border-top:4px solid \(Self.accent);\
            border-radius:4px 4px 10px 10px">
            \(Self.table)><tr>\(branding.emailLogo == nil ? "" : logo)
            <td style="font-size:17px;font-weight:600;color:#566070">\
            \(escaped(singleLine(branding.name)))</td></tr></table>
            <h1 style="margin:20px 0 16px;font-size:22px;line-height:1.3">\(escaped(subject))</h1>
            \(body)
            </td></tr>
            <tr><td align="center" style="padding:4px 24px">\(footer(branding))</td></tr>
            </table></div></body></html>

            """
    }

    private var body: String {
        var parts = paragraphs.map { "<p style=\"margin:0 0 14px\">\(escaped($0))</p>" }
        parts += list.map { item in
            let title = item.url.map { link(item.text, to: $0) } ?? escaped(item.text)
            let detail = item.detail.map {
                "<br><span style=\"color:#566070\">\(escaped($0))</span>"
            }
            return """
                <p style="margin:0 0 8px;padding:10px 14px;background:#f3f5f8;border-radius:6px">\
                \(title)\(detail ?? "")</p>
                """
        }
        var small = notes.map(escaped)
        if let button, let url = button.url {
            parts.append(
                """
                \(Self.table) style="margin:22px 0"><tr><td align="center" bgcolor="\(Self.accent)" \
                style="border-radius:8px;mso-padding-alt:12px 24px"><a href="\(escaped(url))" \
                style="display:block;padding:12px 24px;color:#fff;font-weight:600;\
                text-decoration:none">\(escaped(button.label))</a></td></tr></table>
                """
            )
            let hint = language.t(
                "If the button does not work, copy this address into your browser:"
            )
            small.append(
                """
                \(escaped(hint))<br>\
                <span style="font-size:12px;word-break:break-all">\(escaped(url))</span>
                """
            )
        }
        return (parts + small.map(smallPrint)).joined(separator: "\n")
    }

    private func footer(_ branding: Branding) -> String {
        let support = branding.supportContact.map { contact in
            link(
                language.t("Support: \(contact)"),
                to: branding.hasSupportPage ? contact : "mailto:" + contact
            )
        }
        let unsubscribe = unsubscribeURL.map { link(language.t("Unsubscribe"), to: $0) }
        return [support, unsubscribe].compactMap { $0 }.map(smallPrint).joined()
    }

    private func smallPrint(_ html: String) -> String {
        "<p style=\"\(Self.smallStyle)\">\(html)</p>"
    }

    private func link(_ label: String, to url: String) -> String {
        "<a href=\"\(escaped(url))\" style=\"color:\(Self.accent)\">\(escaped(label))</a>"
    }

    private func escaped(_ text: String) -> String {
        text.unicodeScalars.map {
            "&<>\"'".unicodeScalars.contains($0) ? "&#\($0.value);" : String($0)
        }.joined()
    }
}

extension Branding {
    /// The logo, unless it is an SVG image, which mail programs do not show and filters distrust.
    fileprivate var emailLogo: MIMEMessage.Logo? {
        logo.mediaType == "image/svg+xml"
            ? nil : MIMEMessage.Logo(bytes: logo.bytes, type: logo.mediaType)
    }
}
