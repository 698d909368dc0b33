/// What My account says.
struct AccountWords: Sendable {
    let account: String
    let leave: String
    let left: String
    let devices: String
    let logOut: String
    let deviceGone: String
    let leaveEverywhere: String
    let factors: String
    let whyFactors: String
    let setUpAuthenticator: String
    let hasAuthenticator: String
    let replaceAuthenticator: String
    let removeAuthenticator: String
    let factorGone: String
    let codesLeft: String
    let newRecoveryCodes: String
    let appPasswords: String
    let whyAppPasswords: String
    let appPasswordFor: String
    let days: String
    let daysWrong: String
    let addAppPassword: String
    let newAppPassword: String
    let shownOnce: String
    let appPasswordGone: String
    let until: String
    let remove: String
    let nameMissing: String
    let changePassword: String
    let passwordChanged: String
    let passwordChangedAndRevoked: String
    let keepDevices: String
    let leaveEverywhereEffect: String
    let reset: String
    let whyReset: String
    let allowReset: String
    let resetAllowed: String
    let close: String
    let whyClose: String
    let lastOwner: String
    let eraseLater: String
    let typeName: String
    let erase: String
    let closeNow: String

    static func of(_ language: PageLanguage) -> AccountWords {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = AccountWords(
        account: "My account",
        leave: "Log out of this page",
        left: "You are logged out",
        devices: "Where you are logged in",
        logOut: "Log out",
        deviceGone: "It is logged out.",
        leaveEverywhere: "Log out everywhere",
        factors: "A second step when you log in",
        whyFactors: "With it, nobody gets in who knows no more than your password.",
        setUpAuthenticator: "Set up an authenticator app",
        hasAuthenticator: "An authenticator app is set up.",
        replaceAuthenticator: "Set up another one instead",
        removeAuthenticator: "Remove the app",
        factorGone: "It is removed.",
        codesLeft: "Recovery codes left: %",
        newRecoveryCodes: "Make new recovery codes",
        appPasswords: "App passwords",
        whyAppPasswords:
            "For bots and older apps that know nothing of a second step. Each can be taken back alone.",
        appPasswordFor: "What is it for?",
        days: "Days that it holds (empty: until you remove it)",
        daysWrong: "An app password holds for 1 to 3,650 days, or until you remove it.",
        addAppPassword: "Make an app password",
        newAppPassword: "Password for “%”",
        shownOnce: "Type or paste it in the app instead of your own. It is not shown again.",
        appPasswordGone: "It is removed, and what it had logged in is logged out.",
        until: "until %",
        remove: "Remove",
        nameMissing: "Give it a name of up to 100 letters.",
        changePassword: "Change the password",
        passwordChanged: "Your password is changed. Your apps stay logged in.",
        passwordChangedAndRevoked:
            "Your password is changed. Your devices are logged out, and your app passwords are revoked.",
        keepDevices: "Keep my devices logged in and my app passwords valid",
        leaveEverywhereEffect: "Logging out everywhere also revokes your app passwords.",
        reset: "Lost your recovery key?",
        whyReset:
            "You can begin anew with end-to-end encryption. Messages that only the lost key opens stay closed, and "
            + "people who verified you have to do it again.",
        allowReset: "Let my app begin anew, for ten minutes",
        resetAllowed:
            "Go back to your app now: for ten minutes it may replace your encryption keys.",
        close: "Close the account",
        whyClose: "For good: you leave all rooms, and nobody gets this name again.",
        lastOwner: "You are the last owner of this server: make somebody else an owner first.",
        eraseLater:
            "An administrator gave access to this account less than a day ago: erase it tomorrow.",
        typeName: "Type your whole user name to confirm it",
        erase: "Erase all that I wrote, too",
        closeNow: "Close my account for good"
    )

    private static let german = AccountWords(
        account: "Mein Konto",
        leave: "Von dieser Seite abmelden",
        left: "Sie sind abgemeldet",
        devices: "Wo Sie angemeldet sind",
        logOut: "Abmelden",
        deviceGone: "Es ist abgemeldet.",
        leaveEverywhere: "Überall abmelden",
        factors: "Ein zweiter Schritt beim Anmelden",
        whyFactors: "Damit kommt niemand herein, der nur Ihr Passwort kennt.",
        setUpAuthenticator: "Eine Authenticator-App einrichten",
        hasAuthenticator: "Eine Authenticator-App ist eingerichtet.",
        replaceAuthenticator: "Stattdessen eine andere einrichten",
        removeAuthenticator: "Die App entfernen",
        factorGone: "Sie ist entfernt.",
        codesLeft: "Übrige Wiederherstellungscodes: %",
        newRecoveryCodes: "Neue Wiederherstellungscodes machen",
        appPasswords: "App-Passwörter",
        whyAppPasswords:
            "Für Bots und ältere Apps, die keinen zweiten Schritt kennen. Jedes lässt sich einzeln zurücknehmen.",
        appPasswordFor: "Wofür ist es?",
        days: "Tage, die es gilt (leer: bis Sie es entfernen)",
        daysWrong: "Ein App-Passwort gilt 1 bis 3650 Tage, oder bis Sie es entfernen.",
        addAppPassword: "Ein App-Passwort machen",
        newAppPassword: "Passwort für „%“",
        shownOnce:
            "Geben Sie es in der App statt Ihres eigenen ein. Es wird nicht noch einmal gezeigt.",
        appPasswordGone: "Es ist entfernt, und was damit angemeldet war, ist abgemeldet.",
        until: "bis %",
        remove: "Entfernen",
        nameMissing: "Geben Sie ihm einen Namen mit höchstens 100 Buchstaben.",
        changePassword: "Das Passwort ändern",
        passwordChanged: "Ihr Passwort ist geändert. Ihre Apps bleiben angemeldet.",
        passwordChangedAndRevoked:
            "Ihr Passwort ist geändert. Ihre Geräte sind abgemeldet und Ihre App-Passwörter widerrufen.",
        keepDevices: "Meine Geräte angemeldet und meine App-Passwörter gültig lassen",
        leaveEverywhereEffect:
            "Wenn Sie sich überall abmelden, werden auch Ihre App-Passwörter widerrufen.",
        reset: "Wiederherstellungsschlüssel verloren?",
        whyReset:
            "Sie können mit der Ende-zu-Ende-Verschlüsselung neu beginnen. Nachrichten, die nur der verlorene Schlüssel "
            + "öffnet, bleiben verschlossen, und wer Sie verifiziert hat, muss es noch einmal tun.",
        allowReset: "Meine App neu beginnen lassen, zehn Minuten lang",
        resetAllowed:
            "Gehen Sie jetzt zurück zur App: Zehn Minuten lang darf sie Ihre Schlüssel ersetzen.",
        close: "Das Konto schließen",
        whyClose: "Für immer: Sie verlassen alle Räume, und niemand bekommt diesen Namen wieder.",
        lastOwner:
            "Sie sind der letzte Eigentümer dieses Servers: Machen Sie zuerst jemand anderen zum Eigentümer.",
        eraseLater:
            "Ein Administrator hat vor weniger als einem Tag Zugang zu diesem Konto vergeben: Löschen Sie es morgen.",
        typeName: "Tippen Sie zur Bestätigung Ihren ganzen Benutzernamen",
        erase: "Auch alles löschen, was ich geschrieben habe",
        closeNow: "Mein Konto für immer schließen"
    )

    private static let chinese = AccountWords(
        account: "我的账户",
        leave: "退出此页面",
        left: "您已退出",
        devices: "您已登录的设备",
        logOut: "退出登录",
        deviceGone: "该设备已退出登录。",
        leaveEverywhere: "在所有地方退出登录",
        factors: "登录时的第二步验证",
        whyFactors: "启用后，仅凭密码无法登录您的账户。",
        setUpAuthenticator: "设置身份验证器应用",
        hasAuthenticator: "已设置身份验证器应用。",
        replaceAuthenticator: "改用另一个应用",
        removeAuthenticator: "移除该应用",
        factorGone: "已移除。",
        codesLeft: "剩余恢复代码：%",
        newRecoveryCodes: "生成新的恢复代码",
        appPasswords: "应用专用密码",
        whyAppPasswords: "用于不支持第二步验证的机器人和旧应用。每个密码都可以单独撤销。",
        appPasswordFor: "用途是什么？",
        days: "有效天数（留空：直到您移除它）",
        daysWrong: "应用专用密码的有效期为 1 至 3650 天，或直到您移除它。",
        addAppPassword: "生成应用专用密码",
        newAppPassword: "“%”的密码",
        shownOnce: "请在应用中输入它来代替您自己的密码。它不会再次显示。",
        appPasswordGone: "已移除，用它登录的设备也已退出。",
        until: "有效期至 %",
        remove: "移除",
        nameMissing: "请为它取一个名称，最多 100 个字母。",
        changePassword: "更改密码",
        passwordChanged: "密码已更改。您的应用仍保持登录。",
        passwordChangedAndRevoked:
            "密码已更改。您的设备已退出登录，应用专用密码已撤销。",
        keepDevices: "保持设备登录并保留应用专用密码",
        leaveEverywhereEffect: "在所有地方退出登录也会撤销您的应用专用密码。",
        reset: "丢失了恢复密钥？",
        whyReset: "您可以重新开始端到端加密。只有丢失的密钥才能打开的消息将无法再打开，验证过您的人需要重新验证。",
        allowReset: "允许我的应用重新开始（十分钟内）",
        resetAllowed: "现在请返回您的应用：十分钟内它可以替换您的加密密钥。",
        close: "关闭账户",
        whyClose: "永久关闭：您将离开所有聊天室，此名称不会再分配给任何人。",
        lastOwner: "您是此服务器的最后一位所有者：请先将其他人设为所有者。",
        eraseLater: "管理员在不到一天前授予了此账户的访问权限：请明天再删除。",
        typeName: "请输入您的完整用户名以确认",
        erase: "同时删除我写的所有内容",
        closeNow: "永久关闭我的账户"
    )
}
