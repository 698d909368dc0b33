import Accounts

/// The localised strings of the pages for invitation links and account recovery links.
struct LinkStrings: Sendable {
    let welcome: String
    let recover: String
    let yourName: String
    let continueButton: String

    static func of(_ language: PageLanguage) -> LinkStrings {
        switch language {
        case .english:
            LinkStrings(
                welcome: "Set up your account",
                recover: "Recover your account",
                yourName: "Your Matrix ID is %. Choose a password for this account.",
                continueButton: "Continue"
            )
        case .german:
            LinkStrings(
                welcome: "Konto einrichten",
                recover: "Konto wiederherstellen",
                yourName: "Ihre Matrix-ID lautet %. Legen Sie ein Passwort für dieses Konto fest.",
                continueButton: "Weiter"
            )
        case .chinese:
            LinkStrings(
                welcome: "设置您的账户",
                recover: "恢复您的账户",
                yourName: "您的 Matrix ID 是 %。请为此账户设置密码。",
                continueButton: "继续"
            )
        }
    }
}
