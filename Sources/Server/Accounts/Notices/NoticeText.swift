import HTTPService
import Primitives

/// What a notice says: what happened, when and from where, and what to do if it was not them.
struct NoticeText: Sendable {
    let words: NoticeWords
    /// Where people look after their account, if they can.
    let account: String?

    /// - Parameter count: how often it happened; all else is of the last time.
    func body(of letter: NoticeLetter, count: Int) -> String {
        var first = words.sentence(letter.notice)
        if let name = letter.name.map(Self.plain), !name.isEmpty {
            first += words.named.filled(with: name)
        }
        var lines = [first + words.stop]
        if count > 1 { lines.append(words.count.filled(with: String(count))) }
        lines.append(
            words.time.filled(with: HTTPDate.plainText(Int64(letter.time.milliseconds / 1_000)))
        )
        if let address = letter.address { lines.append(words.address.filled(with: address)) }
        let advice =
            if letter.notice.isAboutServer {
                words.inquire
            } else if letter.notice.isByAdministrator {
                words.ask
            } else if let account {
                words.lookAfter.filled(with: account)
            } else {
                words.changePassword
            }
        return (lines + ["", advice]).joined(separator: "\n")
    }

    /// Whoever logs in names their device: they get one line, and no more than a name needs.
    private static func plain(_ name: String) -> String {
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
    /// `de-CH` is German, too.
    package init?(tag: String) { self.init(rawValue: tag.prefix { $0.isLetter }.lowercased()) }
}
