/// The sentences of the login page, in one language. `%` stands for what differs.
struct LoginWords: Sendable {
    let login: String
    let loginTo: String
    let wishes: String
    let wishesNameless: String
    let accessGoesTo: String
    let website: String
    let program: String
    let app: String
    let warning: String
    let userName: String
    let password: String
    let cancel: String
    let wrongPassword: String
    let tooOften: String
    let busy: String
    let question: String
    let youAre: String
    let whatItMay: String
    let allow: String
    let refuse: String
    let doesNotWork: String
    let stale: String
    let badRequest: String
    let locked: String
    let notFromHere: String
    let linkIsOver: String
    let another: String
    let noAccount: String
    let haveAccount: String
    let register: String
    let registerOn: String
    let newPassword: String
    let token: String
    let wrongToken: String
    let nameTaken: String
    let nameInvalid: String
    let weakPassword: String
    let wrongCode: String
    let confirmQuestion: String
    let confirm: String
    let onlyIfYou: String
    let confirmed: String
    let nothingDone: String
    let goBack: String
    let wayBack: String
    let changesPassword: String
    let closesAccount: String
    let removesDevices: String
    let replacesKeys: String
    let addsDevice: String
    let changesAccount: String

    static func of(_ language: PageLanguage) -> LoginWords {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = LoginWords(
        login: "Log in",
        loginTo: "Log in to %",
        wishes: "An app that calls itself “%” wants to use your account.",
        wishesNameless: "An app without a name wants to use your account.",
        accessGoesTo: "Access goes to",
        website: "the website %",
        program: "a program on this device",
        app: "the app “%” on this device",
        warning:
            "Anybody can give an app any name. Go on only if you have just begun to log in there.",
        userName: "User name",
        password: "Password",
        cancel: "Cancel",
        wrongPassword: "The user name or the password is wrong.",
        tooOften: "That was too often. Try again in % seconds.",
        busy: "The server is busy. Try again in a moment.",
        question: "Let this app in?",
        youAre: "You are %.",
        whatItMay: "The app will read and write messages as you do, until you log it out.",
        allow: "Let it in",
        refuse: "Do not let it in",
        doesNotWork: "This does not work",
        stale:
            "This page is too old, or was opened in another browser. Go back to the app and begin anew. "
            + "Your browser has to accept cookies.",
        badRequest:
            "The app asked for something that this server does not do. Its makers may want to know:",
        locked: "This account is locked. Ask whoever runs this server.",
        notFromHere:
            "This server does not let you in from this network. Try your organisation’s network, or ask whoever runs the server.",
        linkIsOver: "This link is over, or was used already. Ask for another one.",
        another: "Use another account",
        noAccount: "I have no account yet",
        haveAccount: "I have an account already",
        register: "Make an account",
        registerOn: "Make an account on %",
        newPassword: "New password",
        token: "The registration token that you were given",
        wrongToken: "The registration token is wrong.",
        nameTaken: "This name is taken. Choose another one.",
        nameInvalid: "A user name has only the letters a to z, digits, and . _ - / =",
        weakPassword:
            "This password is too short, or one of those that are guessed first. Take four words that have nothing to do with each other, for example.",
        wrongCode: "The code is wrong, or was used before. Wait for the next one.",
        confirmQuestion: "Is this you?",
        confirm: "Yes, do it",
        onlyIfYou:
            "An app that is logged in to your account asks for this. Go on only if you have just begun it there yourself.",
        confirmed: "It is confirmed",
        nothingDone: "Nothing was done",
        goBack: "You can close this page and go back to your app.",
        wayBack: "Back to your app",
        changesPassword: "Change your password",
        closesAccount: "Close your account for good",
        removesDevices: "Log out devices of yours",
        replacesKeys: "Replace your encryption keys",
        addsDevice: "Log in another device",
        changesAccount: "Change something about your account"
    )

    private static let german = LoginWords(
        login: "Anmelden",
        loginTo: "Bei % anmelden",
        wishes: "Eine App, die sich „%“ nennt, möchte Ihr Konto benutzen.",
        wishesNameless: "Eine App ohne Namen möchte Ihr Konto benutzen.",
        accessGoesTo: "Zugang bekommt",
        website: "die Website %",
        program: "ein Programm auf diesem Gerät",
        app: "die App „%“ auf diesem Gerät",
        warning:
            "Jeder kann einer App jeden Namen geben. Machen Sie nur weiter, wenn Sie sich dort gerade selbst "
            + "anmelden wollten.",
        userName: "Benutzername",
        password: "Passwort",
        cancel: "Abbrechen",
        wrongPassword: "Benutzername oder Passwort ist falsch.",
        tooOften: "Das war zu oft. Versuchen Sie es in % Sekunden wieder.",
        busy: "Der Server ist beschäftigt. Versuchen Sie es gleich noch einmal.",
        question: "Diese App hereinlassen?",
        youAre: "Sie sind %.",
        whatItMay: "Die App liest und schreibt Nachrichten wie Sie selbst, bis Sie sie abmelden.",
        allow: "Hereinlassen",
        refuse: "Nicht hereinlassen",
        doesNotWork: "Das geht nicht",
        stale:
            "Diese Seite ist zu alt oder wurde in einem anderen Browser geöffnet. Gehen Sie zurück zur App und "
            + "beginnen Sie neu. Ihr Browser muss Cookies annehmen.",
        badRequest:
            "Die App wollte etwas, das dieser Server nicht tut. Für ihre Hersteller ist vielleicht wichtig:",
        locked: "Dieses Konto ist gesperrt. Fragen Sie die Betreiber dieses Servers.",
        notFromHere:
            "Aus diesem Netz lässt Sie der Server nicht herein. Versuchen Sie es im Netz Ihrer Organisation, oder fragen Sie die Betreiber.",
        linkIsOver:
            "Dieser Link gilt nicht mehr oder wurde schon benutzt. Bitten Sie um einen neuen.",
        another: "Ein anderes Konto benutzen",
        noAccount: "Ich habe noch kein Konto",
        haveAccount: "Ich habe schon ein Konto",
        register: "Ein Konto anlegen",
        registerOn: "Ein Konto auf % anlegen",
        newPassword: "Neues Passwort",
        token: "Das Registrierungs-Token, das Sie bekommen haben",
        wrongToken: "Das Registrierungs-Token ist falsch.",
        nameTaken: "Diesen Namen gibt es schon. Wählen Sie einen anderen.",
        nameInvalid: "Ein Benutzername hat nur die Buchstaben a bis z, Ziffern und . _ - / =",
        weakPassword:
            "Dieses Passwort ist zu kurz oder gehört zu denen, die zuerst geraten werden. Nehmen Sie zum Beispiel vier Wörter, die nichts miteinander zu tun haben.",
        wrongCode: "Der Code ist falsch oder wurde schon benutzt. Warten Sie auf den nächsten.",
        confirmQuestion: "Sind Sie das?",
        confirm: "Ja, so machen",
        onlyIfYou:
            "Eine App, die in Ihrem Konto angemeldet ist, bittet darum. Machen Sie nur weiter, wenn Sie es dort gerade selbst begonnen haben.",
        confirmed: "Es ist bestätigt",
        nothingDone: "Es ist nichts geschehen",
        goBack: "Sie können diese Seite schließen und zur App zurückgehen.",
        wayBack: "Zurück zu Ihrer App",
        changesPassword: "Ihr Passwort ändern",
        closesAccount: "Ihr Konto für immer schließen",
        removesDevices: "Geräte von Ihnen abmelden",
        replacesKeys: "Ihre Verschlüsselungsschlüssel ersetzen",
        addsDevice: "Ein weiteres Gerät anmelden",
        changesAccount: "Etwas an Ihrem Konto ändern"
    )

    private static let chinese = LoginWords(
        login: "登录",
        loginTo: "登录 %",
        wishes: "一个自称“%”的应用想使用您的账户。",
        wishesNameless: "一个没有名称的应用想使用您的账户。",
        accessGoesTo: "获得访问权限的是",
        website: "网站 %",
        program: "此设备上的一个程序",
        app: "此设备上的应用“%”",
        warning: "任何人都可以给应用取任何名称。只有当您刚刚在那里开始登录时，才请继续。",
        userName: "用户名",
        password: "密码",
        cancel: "取消",
        wrongPassword: "用户名或密码错误。",
        tooOften: "尝试次数过多。请在 % 秒后重试。",
        busy: "服务器繁忙，请稍后重试。",
        question: "允许此应用登录吗？",
        youAre: "您是 %。",
        whatItMay: "在您将其注销之前，它可以像您本人一样读写消息。",
        allow: "允许",
        refuse: "不允许",
        doesNotWork: "无法继续",
        stale: "此页面已过期，或是在另一个浏览器中打开的。请返回应用重新开始。您的浏览器必须接受 Cookie。",
        badRequest: "该应用请求了此服务器不支持的操作。其开发者可能需要知道：",
        locked: "此账户已被锁定。请联系此服务器的管理员。",
        notFromHere: "此服务器不允许您从当前网络访问。请使用您所在组织的网络，或联系服务器管理员。",
        linkIsOver: "此链接已过期或已被使用。请索取新的链接。",
        another: "使用其他账户",
        noAccount: "我还没有账户",
        haveAccount: "我已有账户",
        register: "创建账户",
        registerOn: "在 % 上创建账户",
        newPassword: "新密码",
        token: "您收到的注册令牌",
        wrongToken: "注册令牌错误。",
        nameTaken: "此名称已被占用，请选择其他名称。",
        nameInvalid: "用户名只能包含字母 a 到 z、数字以及 . _ - / =",
        weakPassword: "此密码太短，或者太容易被猜到。例如，可以使用四个互不相关的词。",
        wrongCode: "代码错误或已被使用。请等待下一个代码。",
        confirmQuestion: "这是您本人的操作吗？",
        confirm: "是的，继续",
        onlyIfYou: "已登录您账户的一个应用请求此操作。只有当您刚刚在那里亲自开始时，才请继续。",
        confirmed: "已确认",
        nothingDone: "未进行任何操作",
        goBack: "您可以关闭此页面并返回您的应用。",
        wayBack: "返回您的应用",
        changesPassword: "更改您的密码",
        closesAccount: "永久关闭您的账户",
        removesDevices: "退出您的设备",
        replacesKeys: "替换您的加密密钥",
        addsDevice: "登录另一台设备",
        changesAccount: "更改您的账户"
    )

    /// What a client wants to do, by method and path of its request.
    func action(_ request: String) -> String {
        let path = request.drop { $0 != " " }
        return if path.hasSuffix("/account/password") {
            changesPassword
        } else if path.hasSuffix("/account/deactivate") {
            closesAccount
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
