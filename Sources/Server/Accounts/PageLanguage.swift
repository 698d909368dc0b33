package import GatewayCore
import HTTPService

/// What the login page speaks.
package enum PageLanguage: String, CaseIterable, Sendable {
    case english = "en"
    case german = "de"
    case chinese = "zh"

    /// As the client wishes, else as the browser does.
    package init(_ call: Call, wished: String? = nil) {
        self =
            Self.first(in: wished ?? "", separator: " ")
            ?? Self.first(in: call.request.header("accept-language") ?? "", separator: ",")
            ?? .english
    }

    package init(_ call: AccountCall, wished: String? = nil) {
        self.init(call.base, wished: wished)
    }

    /// The first that is known. Browsers name them in their order.
    private static func first(in list: String, separator: Character) -> Self? {
        list.split(separator: separator).lazy.compactMap { word in
            let language = word.drop { $0 == " " }.prefix { $0.isLetter }.lowercased()
            return Self(rawValue: language)
        }.first
    }
}

extension String {
    /// A sentence with what differs in the place of its `%`.
    package func filled(with word: String) -> String {
        guard let place = firstIndex(of: "%") else { return self }
        return self[..<place] + word + self[index(after: place)...]
    }
}
