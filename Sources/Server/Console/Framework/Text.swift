import Accounts

/// A text in every language of the console.
struct Text: Sendable {
    private let english: String
    private let german: String
    private let chinese: String

    init(_ english: String, _ german: String, _ chinese: String) {
        (self.english, self.german, self.chinese) = (english, german, chinese)
    }

    subscript(language: PageLanguage) -> String {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }
}

extension PageLanguage {
    /// Returns the translation for this language.
    func t(_ english: String, _ german: String, _ chinese: String) -> String {
        Text(english, german, chinese)[self]
    }
}
