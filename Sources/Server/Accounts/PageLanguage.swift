package import GatewayCore
package import HTTPService

/// The languages of the login page and of server notices.
package enum PageLanguage: String, CaseIterable, Sendable {
    case english = "en"
    case german = "de"
    case chinese = "zh"

    /// Selects the language that the client requested, or otherwise one from the browser's
    /// `Accept-Language` header.
    package init(_ request: HTTPRequest, requested: String? = nil) {
        self =
            Self.first(in: requested ?? "", separator: " ")
            ?? Self.first(in: request.header("accept-language") ?? "", separator: ",")
            ?? .english
    }

    package init(_ call: Call, requested: String? = nil) {
        self.init(call.request, requested: requested)
    }

    package init(_ call: AccountCall, requested: String? = nil) {
        self.init(call.base, requested: requested)
    }

    /// Returns the first supported language in a list. Browsers list languages in order of
    /// preference.
    private static func first(in list: String, separator: Character) -> Self? {
        list.split(separator: separator).lazy.compactMap { word in
            let language = word.drop { $0 == " " }.prefix { $0.isLetter }.lowercased()
            return Self(rawValue: language)
        }.first
    }
}

extension String {
    /// Returns the string with its first `%` replaced by `word`.
    package func filled(with word: String) -> String {
        guard let place = firstIndex(of: "%") else { return self }
        return self[..<place] + word + self[index(after: place)...]
    }
}
