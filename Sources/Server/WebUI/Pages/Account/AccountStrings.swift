import Accounts

/// The localised strings of the My account page. `%` is a placeholder.
struct AccountStrings: Sendable {
    let account: String
    let signOutOfPage: String
    let signedOut: String
    let devicesHeading: String
    let whyDevices: String
    let noDevices: String
    let noAppPasswords: String
    let authenticator: String
    let recoveryCodes: String
    let console: String
    let isOn: String
    let isOff: String
    let logOut: String
    let deviceSignedOut: String
    let signOutEverywhere: String
    let factors: String
    let whyFactors: String
    let setUpAuthenticator: String
    let hasAuthenticator: String
    let replaceAuthenticator: String
    let removeAuthenticator: String
    let authenticatorRemoved: String
    let codesLeft: String
    let newRecoveryCodes: String
    let appPasswords: String
    let whyAppPasswords: String
    let appPasswordFor: String
    let days: String
    let daysWrong: String
    let daysLimit: String
    let appPasswordsDisabled: String
    let addAppPassword: String
    let newAppPassword: String
    let shownOnce: String
    let done: String
    let appPasswordRevoked: String
    let until: String
    let remove: String
    let revoke: String
    let nameMissing: String
    let changePassword: String
    let passwordChanged: String
    let passwordChangedAndRevoked: String
    let keepDevices: String
    let signOutEverywhereEffect: String
    let reset: String
    let whyReset: String
    let resetDevice: String
    let allowReset: String
    let resetAllowed: String
    let deactivate: String
    let deactivationWarning: String
    let deactivated: String
    let deactivatedEffect: String
    let lastOwner: String
    let typeName: String
    let erase: String
    let deactivateNow: String

    static func of(_ language: PageLanguage) -> AccountStrings {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = AccountStrings(
        account: "My account",
        signOutOfPage: "Sign out of this page",
        signedOut: "You have signed out",
        devicesHeading: "Devices",
        whyDevices:
            "These apps are signed in to your account. Sign out any device that you do not recognise.",
        noDevices: "No devices yet. Sign in with a Matrix app to start chatting.",
        noAppPasswords: "You have no app passwords.",
        authenticator: "Authenticator app",
        recoveryCodes: "Recovery codes",
        console: "Admin console",
        isOn: "On",
        isOff: "Off",
        logOut: "Sign out",
        deviceSignedOut: "The device has been signed out.",
        signOutEverywhere: "Sign out of all devices",
        factors: "Two-factor authentication",
        whyFactors:
            "Two-factor authentication protects your account even if your password is stolen.",
        setUpAuthenticator: "Set up authenticator app",
        hasAuthenticator: "Your authenticator app is active.",
        replaceAuthenticator: "Replace authenticator app",
        removeAuthenticator: "Remove authenticator app",
        authenticatorRemoved: "The authenticator app has been removed.",
        codesLeft: "Unused recovery codes: %",
        newRecoveryCodes: "Generate new recovery codes",
        appPasswords: "App passwords",
        whyAppPasswords:
            "Use app passwords for bots and older apps that do not support two-factor authentication. You can revoke each one separately.",
        appPasswordFor: "App name",
        days: "Days until expiry (optional)",
        daysWrong:
            "Enter a number of days from 1 to 3,650, or leave the field empty for no expiry.",
        daysLimit: "Enter a number of days from 1 to %.",
        appPasswordsDisabled: "Your administrator has disabled app passwords for your account.",
        addAppPassword: "Create app password",
        newAppPassword: "App password for “%”",
        shownOnce:
            "Enter this password in the app instead of your account password. Copy it now, because it will not be shown again.",
        done: "Done",
        appPasswordRevoked:
            "The app password has been revoked, and the devices that used it have been signed out.",
        until: "Expires %",
        remove: "Remove",
        revoke: "Revoke",
        nameMissing: "The name is empty or too long. Enter a short name.",
        changePassword: "Change password",
        passwordChanged: "Your password has been changed. Your devices are still signed in.",
        passwordChangedAndRevoked:
            "Your password has been changed. Your devices have been signed out, and your app passwords have been revoked.",
        keepDevices: "Keep my devices signed in and keep my app passwords",
        signOutEverywhereEffect:
            "Signing out of all devices also revokes your app passwords and disconnects your AI agents.",
        reset: "Reset encryption",
        whyReset:
            "Reset end-to-end encryption only if you have lost your recovery key and all your verified devices. You will not be able to read old messages whose keys are lost, and your contacts will need to verify you again.",
        resetDevice: "Device on which you are resetting encryption",
        allowReset: "Allow reset for 10 minutes",
        resetAllowed: "Return to your app and complete the encryption reset within 10 minutes.",
        deactivate: "Deactivate account",
        deactivationWarning:
            "Deactivation is permanent. You will leave all rooms, and your username cannot be used again.",
        deactivated: "Your account has been deactivated",
        deactivatedEffect: "All your devices have been signed out. You can close this page.",
        lastOwner:
            "You are the last owner of this server. Assign the owner role to another user before you deactivate your account.",
        typeName: "To confirm, enter your full Matrix ID, including the @ and the server name.",
        erase: "Also erase all my messages and files",
        deactivateNow: "Deactivate account"
    )

    private static let german = AccountStrings(
        account: "Mein Konto",
        signOutOfPage: "Von dieser Seite abmelden",
        signedOut: "Sie wurden abgemeldet",
        devicesHeading: "Geräte",
        whyDevices:
            "Diese Apps sind bei Ihrem Konto angemeldet. Melden Sie Geräte ab, die Sie nicht kennen.",
        noDevices: "Noch keine Geräte. Melden Sie sich zum Chatten mit einer Matrix-App an.",
        noAppPasswords: "Sie haben keine App-Passwörter.",
        authenticator: "Authenticator-App",
        recoveryCodes: "Wiederherstellungscodes",
        console: "Verwaltungskonsole",
        isOn: "Aktiv",
        isOff: "Nicht aktiv",
        logOut: "Abmelden",
        deviceSignedOut: "Das Gerät wurde abgemeldet.",
        signOutEverywhere: "Von allen Geräten abmelden",
        factors: "Zwei-Faktor-Authentifizierung",
        whyFactors:
            "Die Zwei-Faktor-Authentifizierung schützt Ihr Konto auch dann, wenn Ihr Passwort gestohlen wird.",
        setUpAuthenticator: "Authenticator-App einrichten",
        hasAuthenticator: "Ihre Authenticator-App ist aktiv.",
        replaceAuthenticator: "Authenticator-App ersetzen",
        removeAuthenticator: "Authenticator-App entfernen",
        authenticatorRemoved: "Die Authenticator-App wurde entfernt.",
        codesLeft: "Verbleibende Wiederherstellungscodes: %",
        newRecoveryCodes: "Neue Wiederherstellungscodes erstellen",
        appPasswords: "App-Passwörter",
        whyAppPasswords:
            "Verwenden Sie App-Passwörter für Bots und ältere Apps, die keine Zwei-Faktor-Authentifizierung unterstützen. Sie können jedes App-Passwort einzeln widerrufen.",
        appPasswordFor: "Name der App",
        days: "Gültigkeit in Tagen (optional)",
        daysWrong:
            "Geben Sie 1 bis 3650 Tage ein oder lassen Sie das Feld für unbegrenzte Gültigkeit leer.",
        daysLimit: "Geben Sie eine Anzahl von Tagen zwischen 1 und % ein.",
        appPasswordsDisabled: "Ihr Administrator hat App-Passwörter für Ihr Konto deaktiviert.",
        addAppPassword: "App-Passwort erstellen",
        newAppPassword: "App-Passwort für „%“",
        shownOnce:
            "Geben Sie dieses Passwort in der App anstelle Ihres Kontopassworts ein. Kopieren Sie es jetzt, denn es wird nicht erneut angezeigt.",
        done: "Fertig",
        appPasswordRevoked:
            "Das App-Passwort wurde widerrufen. Die damit angemeldeten Geräte wurden abgemeldet.",
        until: "Gültig bis %",
        remove: "Entfernen",
        revoke: "Widerrufen",
        nameMissing: "Der Name fehlt oder ist zu lang. Geben Sie einen kurzen Namen ein.",
        changePassword: "Passwort ändern",
        passwordChanged: "Ihr Passwort wurde geändert. Ihre Geräte bleiben angemeldet.",
        passwordChangedAndRevoked:
            "Ihr Passwort wurde geändert. Ihre Geräte wurden abgemeldet und Ihre App-Passwörter widerrufen.",
        keepDevices: "Auf meinen Geräten angemeldet bleiben und App-Passwörter behalten",
        signOutEverywhereEffect:
            "Wenn Sie sich von allen Geräten abmelden, werden auch Ihre App-Passwörter widerrufen und Ihre KI-Agenten getrennt.",
        reset: "Verschlüsselung zurücksetzen",
        whyReset:
            "Setzen Sie die Ende-zu-Ende-Verschlüsselung nur zurück, wenn Sie Ihren Wiederherstellungsschlüssel und alle verifizierten Geräte verloren haben. Alte Nachrichten, deren Schlüssel verloren sind, bleiben unlesbar, und Ihre Kontakte müssen Sie erneut verifizieren.",
        resetDevice: "Gerät, auf dem Sie die Verschlüsselung zurücksetzen",
        allowReset: "Zurücksetzen für 10 Minuten erlauben",
        resetAllowed:
            "Kehren Sie zu Ihrer App zurück und setzen Sie die Verschlüsselung innerhalb von 10 Minuten zurück.",
        deactivate: "Konto deaktivieren",
        deactivationWarning:
            "Die Deaktivierung ist endgültig. Sie verlassen alle Räume, und Ihr Benutzername kann nicht erneut verwendet werden.",
        deactivated: "Ihr Konto wurde deaktiviert",
        deactivatedEffect: "Alle Ihre Geräte wurden abgemeldet. Sie können diese Seite schließen.",
        lastOwner:
            "Sie sind der letzte Eigentümer dieses Servers. Weisen Sie die Rolle „owner“ einem anderen Benutzer zu, bevor Sie Ihr Konto deaktivieren.",
        typeName:
            "Geben Sie zur Bestätigung Ihre vollständige Matrix-ID mit @ und Servernamen ein.",
        erase: "Auch alle meine Nachrichten und Dateien löschen",
        deactivateNow: "Konto deaktivieren"
    )

    private static let chinese = AccountStrings(
        account: "我的账户",
        signOutOfPage: "在此页面退出登录",
        signedOut: "您已退出登录",
        devicesHeading: "设备",
        whyDevices: "以下应用已登录您的账户。请让您不认识的设备退出登录。",
        noDevices: "暂无设备。请使用 Matrix 应用登录并开始聊天。",
        noAppPasswords: "您没有应用专用密码。",
        authenticator: "身份验证器应用",
        recoveryCodes: "恢复代码",
        console: "管理控制台",
        isOn: "已启用",
        isOff: "未启用",
        logOut: "退出登录",
        deviceSignedOut: "该设备已退出登录。",
        signOutEverywhere: "在所有设备上退出登录",
        factors: "双重验证",
        whyFactors: "即使密码泄露，双重验证也能保护您的账户。",
        setUpAuthenticator: "设置身份验证器应用",
        hasAuthenticator: "已启用身份验证器应用。",
        replaceAuthenticator: "更换身份验证器应用",
        removeAuthenticator: "移除身份验证器应用",
        authenticatorRemoved: "已移除身份验证器应用。",
        codesLeft: "未使用的恢复代码：% 个",
        newRecoveryCodes: "生成新的恢复代码",
        appPasswords: "应用专用密码",
        whyAppPasswords: "应用专用密码适用于不支持双重验证的机器人和旧版应用。每个密码均可单独撤销。",
        appPasswordFor: "应用名称",
        days: "有效天数（可选）",
        daysWrong: "请输入 1 至 3650 之间的天数；留空表示永不过期。",
        daysLimit: "请输入 1 至 % 之间的天数。",
        appPasswordsDisabled: "管理员已为您的账户停用应用专用密码。",
        addAppPassword: "创建应用专用密码",
        newAppPassword: "“%”的应用专用密码",
        shownOnce: "请在应用中输入此密码，而不是账户密码。此密码不会再次显示，请立即复制。",
        done: "完成",
        appPasswordRevoked: "已撤销应用专用密码，使用该密码的设备已退出登录。",
        until: "有效期至 %",
        remove: "移除",
        revoke: "撤销",
        nameMissing: "名称为空或过长，请输入简短的名称。",
        changePassword: "更改密码",
        passwordChanged: "密码已更改，您的设备仍保持登录状态。",
        passwordChangedAndRevoked: "密码已更改。您的设备已退出登录，应用专用密码已撤销。",
        keepDevices: "保持设备的登录状态，并保留应用专用密码",
        signOutEverywhereEffect: "在所有设备上退出登录时，应用专用密码也会被撤销，并断开您的 AI 智能体。",
        reset: "重置加密",
        whyReset: "仅在恢复密钥和所有已验证的设备均已丢失时，才应重置端到端加密。密钥已丢失的历史消息将无法读取，您的联系人也需要重新验证您的身份。",
        resetDevice: "要重置加密的设备",
        allowReset: "允许在 10 分钟内重置",
        resetAllowed: "请返回应用，并在 10 分钟内完成加密重置。",
        deactivate: "停用账户",
        deactivationWarning: "账户停用后无法恢复。您将退出所有房间，用户名也无法再次使用。",
        deactivated: "您的账户已停用",
        deactivatedEffect: "您的所有设备均已退出登录。您可以关闭此页面。",
        lastOwner: "您是此服务器的最后一位所有者。请先将所有者（owner）角色分配给其他用户，再停用账户。",
        typeName: "请输入完整的 Matrix ID（包括 @ 和服务器名称）以确认。",
        erase: "同时删除我的所有消息和文件",
        deactivateNow: "停用账户"
    )
}
