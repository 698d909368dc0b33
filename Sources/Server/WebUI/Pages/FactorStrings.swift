import Accounts

/// The localised strings about second factors, for the login page and My account.
struct FactorStrings: Sendable {
    let secondFactor: String
    let code: String
    let continueButton: String
    let verify: String
    let useRecoveryCode: String
    let recoveryCode: String
    let recoveryCodesLost: String
    let anyCode: String
    let whyAnyCode: String
    let signsDevicesOut: String
    let setUp: String
    let required: String
    let scan: String
    let qrCodeLabel: String
    let orType: String
    let firstCode: String
    let recoveryCodes: String
    let saveCodes: String
    let codesSaved: String
    let exposed: String

    var exposureNote: HTML { "<p class=\"note\">\(exposed)</p>" }

    static func of(_ language: PageLanguage) -> FactorStrings {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = FactorStrings(
        secondFactor: "Two-factor authentication",
        code: "6-digit code from your authenticator app",
        continueButton: "Continue",
        verify: "Verify",
        useRecoveryCode: "Use a recovery code",
        recoveryCode: "Recovery code",
        recoveryCodesLost:
            "If you have also lost your recovery codes, ask your administrator to recover your account.",
        anyCode: "Authenticator code or recovery code (optional)",
        whyAnyCode:
            "If you use two-factor authentication, a code lets you sign in while someone else is guessing your password. On the next page, enter the next authenticator code or the same recovery code.",
        signsDevicesOut:
            "Turning on two-factor authentication signs out your devices and revokes your app passwords. You then need your app’s recovery key to read old encrypted messages.",
        setUp: "Set up authenticator app",
        required: "Your account requires two-factor authentication. Set it up now to continue.",
        scan:
            "Scan this QR code with an authenticator app, such as Aegis, FreeOTP or your password manager.",
        qrCodeLabel: "QR code for your authenticator app",
        orType: "If you cannot scan the QR code, enter this setup key in the app:",
        firstCode: "6-digit code from the app",
        recoveryCodes: "Save your recovery codes",
        saveCodes:
            "If you lose your authenticator app or passkey, you can sign in with your password and a recovery code. Each code works once. Store the codes in a safe place now, because they will not be shown again.",
        codesSaved: "I have saved my codes",
        exposed:
            "The setup key of your authenticator app may have been stolen from this server. After you sign in, replace the app and change your password in My account."
    )

    private static let german = FactorStrings(
        secondFactor: "Zwei-Faktor-Authentifizierung",
        code: "6-stelliger Code aus Ihrer Authenticator-App",
        continueButton: "Weiter",
        verify: "Bestätigen",
        useRecoveryCode: "Wiederherstellungscode verwenden",
        recoveryCode: "Wiederherstellungscode",
        recoveryCodesLost:
            "Wenn Sie auch Ihre Wiederherstellungscodes verloren haben, kann Ihr Administrator Ihr Konto wiederherstellen.",
        anyCode: "Authenticator-Code oder Wiederherstellungscode (optional)",
        whyAnyCode:
            "Mit Zwei-Faktor-Authentifizierung können Sie sich durch einen Code auch dann anmelden, wenn jemand Ihr Passwort zu erraten versucht. Geben Sie auf der nächsten Seite den nächsten Authenticator-Code oder denselben Wiederherstellungscode ein.",
        signsDevicesOut:
            "Das Einschalten der Zwei-Faktor-Authentifizierung meldet Ihre Geräte ab und widerruft Ihre App-Passwörter. Für alte verschlüsselte Nachrichten benötigen Sie danach den Wiederherstellungsschlüssel Ihrer App.",
        setUp: "Authenticator-App einrichten",
        required:
            "Für Ihr Konto ist die Zwei-Faktor-Authentifizierung erforderlich. Richten Sie sie jetzt ein, um fortzufahren.",
        scan:
            "Scannen Sie diesen QR-Code mit einer Authenticator-App, zum Beispiel Aegis, FreeOTP oder Ihrem Passwortmanager.",
        qrCodeLabel: "QR-Code für Ihre Authenticator-App",
        orType:
            "Wenn Sie den QR-Code nicht scannen können, geben Sie diesen Einrichtungsschlüssel in der App ein:",
        firstCode: "6-stelliger Code aus der App",
        recoveryCodes: "Codes zur Wiederherstellung speichern",
        saveCodes:
            "Wenn Sie Ihre Authenticator-App oder Ihren Passkey verlieren, können Sie sich mit Ihrem Passwort und einem Wiederherstellungscode anmelden. Jeder Code gilt nur einmal. Bewahren Sie die Codes sicher auf, denn sie werden nicht erneut angezeigt.",
        codesSaved: "Ich habe die Codes gespeichert",
        exposed:
            "Der Einrichtungsschlüssel Ihrer Authenticator-App wurde möglicherweise von diesem Server gestohlen. Richten Sie die App nach der Anmeldung unter „Mein Konto“ neu ein und ändern Sie Ihr Passwort."
    )

    private static let chinese = FactorStrings(
        secondFactor: "双重验证",
        code: "身份验证器应用中的 6 位验证码",
        continueButton: "继续",
        verify: "验证",
        useRecoveryCode: "使用恢复代码",
        recoveryCode: "恢复代码",
        recoveryCodesLost: "如果恢复代码也已丢失，请联系管理员恢复账户。",
        anyCode: "身份验证器代码或恢复代码（可选）",
        whyAnyCode: "如果您已启用双重验证，即使有人正在猜测您的密码，您也可以凭代码登录。请在下一页输入下一个身份验证器代码或同一个恢复代码。",
        signsDevicesOut: "启用双重验证后，您的设备将退出登录，应用专用密码也会被撤销。之后需要应用的恢复密钥才能读取以前的加密消息。",
        setUp: "设置身份验证器应用",
        required: "您的账户必须启用双重验证，请先完成设置。",
        scan: "请使用身份验证器应用（如 Aegis、FreeOTP 或密码管理器）扫描此二维码。",
        qrCodeLabel: "用于身份验证器应用的二维码",
        orType: "如果无法扫描，请在应用中输入此设置密钥：",
        firstCode: "应用中的 6 位验证码",
        recoveryCodes: "保存恢复代码",
        saveCodes: "如果无法使用身份验证器应用或通行密钥，您可以使用密码和恢复代码登录。每个代码只能使用一次。这些代码不会再次显示，请立即妥善保存。",
        codesSaved: "我已保存恢复代码",
        exposed: "您的身份验证器应用的设置密钥可能已从此服务器泄露。登录后，请在“我的账户”中重新设置该应用并更改密码。"
    )
}
