import Accounts

/// What stands on the pages of personal links.
struct LinkWords: Sendable {
    let welcome: String
    let rescue: String
    let yourName: String
    let goOn: String

    static func of(_ language: PageLanguage) -> LinkWords {
        switch language {
        case .english:
            LinkWords(
                welcome: "Set up your account",
                rescue: "Recover your account",
                yourName: "Your Matrix ID is %. Choose a password for this account.",
                goOn: "Continue"
            )
        case .german:
            LinkWords(
                welcome: "Konto einrichten",
                rescue: "Konto wiederherstellen",
                yourName: "Ihre Matrix-ID lautet %. Legen Sie ein Passwort für dieses Konto fest.",
                goOn: "Weiter"
            )
        case .chinese:
            LinkWords(
                welcome: "设置您的账户",
                rescue: "恢复您的账户",
                yourName: "您的 Matrix ID 是 %。请为此账户设置密码。",
                goOn: "继续"
            )
        }
    }
}
