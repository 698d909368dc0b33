import Accounts

/// The localised strings about passkeys, for the login page and My account.
struct PasskeyStrings: Sendable {
    let passkeys: String
    let use: String
    let useFailed: String
    let add: String
    let instructions: String
    let name: String
    let nameMissing: String
    let addFailed: String
    let added: String
    let removed: String
    let orPasskey: String
    let needsScript: String
    let unavailable: String

    static func of(_ language: PageLanguage) -> PasskeyStrings {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = PasskeyStrings(
        passkeys: "Passkeys and security keys",
        use: "Use a passkey or security key",
        useFailed: "The passkey could not be verified. Try again, or use another method.",
        add: "Add a passkey or security key",
        instructions:
            "Your browser will ask you to use your fingerprint, face, screen lock, phone or security key. A passkey works only on this website, so it protects you from phishing.",
        name: "Passkey name (for example, “My phone”)",
        nameMissing: "The name is empty or too long. Enter a short name.",
        addFailed:
            "The passkey could not be added. Check that you have not already added it, then try again.",
        added:
            "The passkey has been added. You can now use it after your password when you sign in.",
        removed: "The passkey has been removed.",
        orPasskey: "Use a passkey or security key instead",
        needsScript: "To use a passkey, enable JavaScript in your browser.",
        unavailable:
            "Passkeys are not available on this server. They require an HTTPS address with a domain name."
    )

    private static let german = PasskeyStrings(
        passkeys: "Passkeys und Sicherheitsschlüssel",
        use: "Passkey oder Sicherheitsschlüssel verwenden",
        useFailed:
            "Der Passkey konnte nicht überprüft werden. Versuchen Sie es erneut oder verwenden Sie eine andere Methode.",
        add: "Passkey oder Sicherheitsschlüssel hinzufügen",
        instructions:
            "Ihr Browser fragt nach Fingerabdruck, Gesichtserkennung, Displaysperre, Smartphone oder Sicherheitsschlüssel. Ein Passkey funktioniert nur auf dieser Website und schützt Sie so vor Phishing.",
        name: "Name des Passkeys (z. B. „Mein Smartphone“)",
        nameMissing: "Der Name fehlt oder ist zu lang. Geben Sie einen kurzen Namen ein.",
        addFailed:
            "Der Passkey konnte nicht hinzugefügt werden. Prüfen Sie, ob er bereits registriert ist, und versuchen Sie es erneut.",
        added:
            "Der Passkey wurde hinzugefügt. Sie können ihn jetzt bei der Anmeldung zusätzlich zum Passwort verwenden.",
        removed: "Der Passkey wurde entfernt.",
        orPasskey: "Stattdessen Passkey oder Sicherheitsschlüssel verwenden",
        needsScript: "Aktivieren Sie JavaScript in Ihrem Browser, um einen Passkey zu verwenden.",
        unavailable:
            "Passkeys sind auf diesem Server nicht verfügbar. Dafür ist eine HTTPS-Adresse mit Domainnamen erforderlich."
    )

    private static let chinese = PasskeyStrings(
        passkeys: "通行密钥和安全密钥",
        use: "使用通行密钥或安全密钥",
        useFailed: "无法验证通行密钥。请重试，或使用其他验证方式。",
        add: "添加通行密钥或安全密钥",
        instructions: "浏览器将提示您使用指纹、面容、屏幕锁定、手机或安全密钥。通行密钥仅对本网站有效，可防范网络钓鱼。",
        name: "通行密钥名称（例如“我的手机”）",
        nameMissing: "名称为空或过长，请输入简短的名称。",
        addFailed: "无法添加通行密钥。请确认此前未添加过该密钥，然后重试。",
        added: "已添加通行密钥。今后登录时，输入密码后即可用它完成验证。",
        removed: "已移除通行密钥。",
        orPasskey: "改用通行密钥或安全密钥",
        needsScript: "如需使用通行密钥，请在浏览器中启用 JavaScript。",
        unavailable: "此服务器无法使用通行密钥。通行密钥要求服务器使用带域名的 HTTPS 地址。"
    )
}
