import Accounts

/// The localised strings of the login page in one language. `%` is a placeholder.
struct LoginStrings: Sendable {
    let login: String
    let loginTo: String
    let appRequestsAccess: String
    let unnamedAppRequestsAccess: String
    let accessGoesTo: String
    let website: String
    let program: String
    let app: String
    let warning: String
    let userName: String
    let password: String
    let cancel: String
    let wrongPassword: String
    let tooManyAttempts: String
    let busy: String
    let consentTitle: String
    let signedInAs: String
    let permissions: String
    let allow: String
    let refuse: String
    let errorTitle: String
    let stale: String
    let badRequest: String
    let pagesDisabled: String
    let locked: String
    let addressNotAllowed: String
    let linkExpired: String
    let another: String
    let noAccount: String
    let forgotPassword: String
    let haveAccount: String
    let register: String
    let registerOn: String
    let newPassword: String
    let passwordRule: String
    let token: String
    let wrongToken: String
    let nameTaken: String
    let nameInvalid: String
    let weakPassword: String
    let passwordTooLong: String
    let tooManyPasskeys: String
    let tooManyAppPasswords: String
    let tooManyLinkedAccounts: String
    let wrongCode: String
    let confirmQuestion: String
    let confirm: String
    let onlyIfYou: String
    let confirmed: String
    let cancelled: String
    let goBack: String
    let returningToApp: String
    let changesPassword: String
    let deactivatesAccount: String
    let removesDevices: String
    let replacesKeys: String
    let addsDevice: String
    let changesAccount: String

    static func of(_ language: PageLanguage) -> LoginStrings {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = LoginStrings(
        login: "Sign in",
        loginTo: "Sign in to %",
        appRequestsAccess: "An app named “%” is requesting access to your account.",
        unnamedAppRequestsAccess: "An unnamed app is requesting access to your account.",
        accessGoesTo: "Access will be granted to:",
        website: "The website %",
        program: "A program on this device",
        app: "The app “%” on this device",
        warning:
            "App names are not verified. Allow access only if you just started this sign-in yourself and you recognise the website or app in the box above.",
        userName: "Username",
        password: "Password",
        cancel: "Cancel",
        wrongPassword: "Incorrect username or password.",
        tooManyAttempts: "Too many attempts. Try again in % sec.",
        busy: "The server is temporarily unavailable. Try again in a moment.",
        consentTitle: "Allow access to your account?",
        signedInAs: "Signed in as %",
        permissions:
            "The app will be able to read your messages and send messages as you until you sign it out.",
        allow: "Allow",
        refuse: "Deny",
        errorTitle: "Unable to continue",
        stale:
            "This page has expired or was opened in a different browser. Make sure that cookies are enabled, then return to your app and start again.",
        badRequest:
            "The app sent an invalid or unsupported request. Send these details to your administrator or the developer of the app:",
        pagesDisabled:
            "The sign-in pages of this server are disabled. Sign in with your password in your app, or send these details to your administrator:",
        locked: "This account is locked. Contact your administrator.",
        addressNotAllowed:
            "Access is not allowed from this network. Connect to your organisation’s network or VPN, or contact your administrator.",
        linkExpired: "This link has expired or has already been used. Request a new link.",
        another: "Use another account",
        noAccount: "Create account",
        forgotPassword: "Forgot your password? Ask your administrator for help.",
        haveAccount: "Sign in instead",
        register: "Create account",
        registerOn: "Create an account on %",
        newPassword: "New password",
        passwordRule: "Use at least % characters. Common passwords are not accepted.",
        token: "Registration token",
        wrongToken: "The registration token is not valid. Check it, or contact your administrator.",
        nameTaken: "This username is already taken. Choose a different one.",
        nameInvalid:
            "A username can contain only the letters a to z, digits and these characters: . _ - / = +",
        weakPassword:
            "This password is too short or too easy to guess. Choose a longer one, such as four unrelated words.",
        passwordTooLong: "This password is too long. Use a shorter one.",
        tooManyPasskeys: "You can have at most % passkeys. Remove one first.",
        tooManyAppPasswords: "You can have at most % app passwords. Revoke one first.",
        tooManyLinkedAccounts: "You can link at most % accounts. Unlink one first.",
        wrongCode: "The code is incorrect or has already been used. Try again with a new code.",
        confirmQuestion: "Confirm this action",
        confirm: "Confirm",
        onlyIfYou:
            "An app that is signed in to your account needs your confirmation. Continue only if you just started this action yourself.",
        confirmed: "Action confirmed",
        cancelled: "Request cancelled",
        goBack: "You can close this page and return to your app.",
        returningToApp: "Returning to your app",
        changesPassword: "Change your password",
        deactivatesAccount: "Permanently deactivate your account",
        removesDevices: "Sign out devices",
        replacesKeys: "Reset encryption",
        addsDevice: "Sign in on another device",
        changesAccount: "Change your account settings"
    )

    private static let german = LoginStrings(
        login: "Anmelden",
        loginTo: "Bei % anmelden",
        appRequestsAccess: "Eine App mit dem Namen „%“ möchte auf Ihr Konto zugreifen.",
        unnamedAppRequestsAccess: "Eine unbenannte App möchte auf Ihr Konto zugreifen.",
        accessGoesTo: "Zugriff erhält:",
        website: "Die Website %",
        program: "Ein Programm auf diesem Gerät",
        app: "Die App „%“ auf diesem Gerät",
        warning:
            "App-Namen werden nicht geprüft. Erlauben Sie den Zugriff nur, wenn Sie diese Anmeldung gerade selbst gestartet haben und die Website oder App im Kasten oben kennen.",
        userName: "Benutzername",
        password: "Passwort",
        cancel: "Abbrechen",
        wrongPassword: "Benutzername oder Passwort ist falsch.",
        tooManyAttempts: "Zu viele Versuche. Versuchen Sie es in % Sek. erneut.",
        busy: "Der Server ist vorübergehend nicht verfügbar. Versuchen Sie es in Kürze erneut.",
        consentTitle: "Zugriff auf Ihr Konto erlauben?",
        signedInAs: "Angemeldet als %",
        permissions:
            "Die App kann Ihre Nachrichten lesen und in Ihrem Namen Nachrichten senden, bis Sie die App abmelden.",
        allow: "Erlauben",
        refuse: "Ablehnen",
        errorTitle: "Vorgang nicht möglich",
        stale:
            "Diese Seite ist abgelaufen oder wurde in einem anderen Browser geöffnet. Stellen Sie sicher, dass Cookies aktiviert sind, und starten Sie den Vorgang in Ihrer App erneut.",
        badRequest:
            "Die App hat eine ungültige oder nicht unterstützte Anfrage gesendet. Geben Sie diese Details an Ihren Administrator oder die Entwickler der App weiter:",
        pagesDisabled:
            "Die Anmeldeseiten dieses Servers sind deaktiviert. Melden Sie sich in Ihrer App mit Ihrem Passwort an oder geben Sie diese Details an Ihren Administrator weiter:",
        locked: "Dieses Konto ist gesperrt. Wenden Sie sich an Ihren Administrator.",
        addressNotAllowed:
            "Der Zugriff aus diesem Netzwerk ist nicht erlaubt. Verbinden Sie sich mit dem Netzwerk oder VPN Ihrer Organisation oder wenden Sie sich an Ihren Administrator.",
        linkExpired:
            "Dieser Link ist abgelaufen oder wurde bereits verwendet. Fordern Sie einen neuen Link an.",
        another: "Anderes Konto verwenden",
        noAccount: "Konto erstellen",
        forgotPassword: "Passwort vergessen? Wenden Sie sich an Ihren Administrator.",
        haveAccount: "Stattdessen anmelden",
        register: "Konto erstellen",
        registerOn: "Konto auf % erstellen",
        newPassword: "Neues Passwort",
        passwordRule: "Verwenden Sie mindestens % Zeichen. Häufige Passwörter werden abgelehnt.",
        token: "Registrierungstoken",
        wrongToken:
            "Das Registrierungstoken ist ungültig. Prüfen Sie Ihre Eingabe oder wenden Sie sich an Ihren Administrator.",
        nameTaken: "Dieser Benutzername ist bereits vergeben. Wählen Sie einen anderen.",
        nameInvalid:
            "Ein Benutzername darf nur die Buchstaben a bis z, Ziffern und diese Zeichen enthalten: . _ - / = +",
        weakPassword:
            "Dieses Passwort ist zu kurz oder zu leicht zu erraten. Wählen Sie ein längeres, zum Beispiel aus vier zufälligen Wörtern.",
        passwordTooLong: "Dieses Passwort ist zu lang. Verwenden Sie ein kürzeres.",
        tooManyPasskeys: "Sie können höchstens % Passkeys haben. Entfernen Sie zuerst einen.",
        tooManyAppPasswords:
            "Sie können höchstens % App-Passwörter haben. Widerrufen Sie zuerst eines.",
        tooManyLinkedAccounts:
            "Sie können höchstens % Konten verknüpfen. Heben Sie zuerst eine Verknüpfung auf.",
        wrongCode:
            "Der Code ist falsch oder wurde bereits verwendet. Versuchen Sie es mit einem neuen Code.",
        confirmQuestion: "Aktion bestätigen",
        confirm: "Bestätigen",
        onlyIfYou:
            "Eine App, die bei Ihrem Konto angemeldet ist, benötigt Ihre Bestätigung. Fahren Sie nur fort, wenn Sie diese Aktion gerade selbst gestartet haben.",
        confirmed: "Aktion bestätigt",
        cancelled: "Anfrage abgebrochen",
        goBack: "Sie können diese Seite schließen und zu Ihrer App zurückkehren.",
        returningToApp: "Weiterleitung zu Ihrer App",
        changesPassword: "Passwort ändern",
        deactivatesAccount: "Konto dauerhaft deaktivieren",
        removesDevices: "Geräte abmelden",
        replacesKeys: "Verschlüsselung zurücksetzen",
        addsDevice: "Auf einem weiteren Gerät anmelden",
        changesAccount: "Kontoeinstellungen ändern"
    )

    private static let chinese = LoginStrings(
        login: "登录",
        loginTo: "登录 %",
        appRequestsAccess: "名为“%”的应用请求访问您的账户。",
        unnamedAppRequestsAccess: "一个未提供名称的应用请求访问您的账户。",
        accessGoesTo: "访问权限将授予：",
        website: "网站 %",
        program: "此设备上的程序",
        app: "此设备上的应用“%”",
        warning: "应用名称未经验证。请确认此次登录是您刚刚亲自发起的，且上方框中的网站或应用可信，再允许访问。",
        userName: "用户名",
        password: "密码",
        cancel: "取消",
        wrongPassword: "用户名或密码不正确。",
        tooManyAttempts: "尝试次数过多，请在 % 秒后重试。",
        busy: "服务器暂时不可用，请稍后重试。",
        consentTitle: "允许访问您的账户？",
        signedInAs: "当前账户：%",
        permissions: "在退出登录之前，该应用可以读取您的消息，并以您的身份发送消息。",
        allow: "允许",
        refuse: "拒绝",
        errorTitle: "无法继续",
        stale: "此页面已过期，或是在其他浏览器中打开的。请确认已启用 Cookie，然后返回应用重试。",
        badRequest: "应用发送的请求无效或不受支持。请将以下详细信息提供给管理员或应用开发者：",
        pagesDisabled: "此服务器已停用登录页面。请在应用中使用密码登录，或将以下详细信息提供给管理员：",
        locked: "此账户已被锁定，请联系管理员。",
        addressNotAllowed: "不允许从当前网络访问。请连接您所在组织的网络或 VPN，或联系管理员。",
        linkExpired: "此链接已过期或已被使用，请重新获取链接。",
        another: "使用其他账户",
        noAccount: "创建账户",
        forgotPassword: "忘记密码？请联系管理员。",
        haveAccount: "登录已有账户",
        register: "创建账户",
        registerOn: "注册 % 账户",
        newPassword: "新密码",
        passwordRule: "请至少使用 % 个字符，且不能使用常见密码。",
        token: "注册令牌",
        wrongToken: "注册令牌无效，请检查输入或联系管理员。",
        nameTaken: "此用户名已被使用，请换一个。",
        nameInvalid: "用户名只能包含字母 a 至 z、数字和以下字符：. _ - / = +",
        weakPassword: "此密码太短或过于常见。请设置更长的密码，例如四个互不相关的单词。",
        passwordTooLong: "此密码过长，请使用较短的密码。",
        tooManyPasskeys: "最多只能添加 % 个通行密钥，请先移除一个。",
        tooManyAppPasswords: "最多只能创建 % 个应用专用密码，请先撤销一个。",
        tooManyLinkedAccounts: "最多只能关联 % 个账户，请先取消一个关联。",
        wrongCode: "您输入的代码不正确或已被使用，请换一个重试。",
        confirmQuestion: "确认此操作",
        confirm: "确认",
        onlyIfYou: "已登录您账户的应用需要您确认。如果此操作不是您刚刚亲自发起的，请勿继续。",
        confirmed: "操作已确认",
        cancelled: "请求已取消",
        goBack: "您可以关闭此页面并返回应用。",
        returningToApp: "正在返回应用",
        changesPassword: "更改密码",
        deactivatesAccount: "永久停用账户",
        removesDevices: "让设备退出登录",
        replacesKeys: "重置加密",
        addsDevice: "在其他设备上登录",
        changesAccount: "更改账户设置"
    )

    /// Returns a description of the action that a client requests, given the method and path of its
    /// request.
    func action(_ request: String) -> String {
        let path = request.drop { $0 != " " }
        return if path.hasSuffix("/account/password") {
            changesPassword
        } else if path.hasSuffix("/account/deactivate") {
            deactivatesAccount
        } else if path.contains("/devices/") || path.hasSuffix("/delete_devices") {
            removesDevices
        } else if path.hasSuffix("/device_signing/upload") {
            replacesKeys
        } else if path.hasSuffix("/login/get_token") {
            addsDevice
        } else {
            changesAccount
        }
    }
}
