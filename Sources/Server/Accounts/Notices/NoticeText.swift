import HTTPService
import Primitives

/// A formatter for the text of a server notice: the event, its time and IP address, and what to do
/// if it was unexpected.
struct NoticeText: Sendable {
    let strings: NoticeStrings
    /// The URL of the My account page, or nil if the server has none.
    let accountURL: String?

    /// Returns the message text.
    ///
    /// - Parameter count: The number of occurrences. The other details describe the most recent
    ///   one.
    func body(of pending: PendingNotice, count: Int) -> String {
        var first = strings.sentence(pending.notice)
        if pending.notice == .agentProposal {
            return "\(first)\(strings.fullStop)\n\(accountURL ?? "")?proposal=\(pending.name ?? "")"
        }
        if let name = pending.name.map(Self.sanitized), !name.isEmpty {
            first += strings.nameSuffix.filled(with: name)
        }
        var lines = [first + strings.fullStop]
        if count > 1 { lines.append(strings.count.filled(with: String(count))) }
        lines.append(
            strings.time.filled(with: HTTPDate.plainText(Int64(pending.time.milliseconds / 1_000)))
        )
        if let address = pending.address { lines.append(strings.address.filled(with: address)) }
        let advice =
            if pending.notice.isAboutServer {
                strings.checkAuditLog
            } else if pending.notice.isByAdministrator {
                strings.contactAdministrator
            } else if let accountURL {
                strings.reviewAccount.filled(with: accountURL)
            } else {
                strings.changePassword
            }
        return (lines + ["", advice]).joined(separator: "\n")
    }

    /// Limits a name to one short line, because an intruder who logs in chooses the device name.
    private static func sanitized(_ name: String) -> String {
        let kept = name.unicodeScalars.lazy.filter { scalar in
            switch scalar.properties.generalCategory {
            case .control, .format, .lineSeparator, .paragraphSeparator: false
            default: true
            }
        }
        return String(String(String.UnicodeScalarView(kept)).prefix(nameCharactersMax))
    }

    private static let nameCharactersMax = 80
}

extension PageLanguage {
    /// Creates a language from a language tag and ignores the region, so `de-CH` is German.
    package init?(tag: String) { self.init(rawValue: tag.prefix { $0.isLetter }.lowercased()) }
}
