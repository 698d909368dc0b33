import Accounts

/// The localised strings of the landing page.
struct LandingStrings: Sendable {
    let running: String
    let address: String
    let qrCodeLabel: String
    let scan: String
    let useBrowserAddress: String
    let setAddress: String
    let withElement: String
    let installElement: String
    let changeServer: String
    let enterAddress: String
    let withOtherApps: String
    let otherApps: String
    let listOfApps: String
    let askForAccount: String
    let createAccount: String
    let manageAccount: String

    static func of(_ language: PageLanguage) -> LandingStrings {
        switch language {
        case .english:
            LandingStrings(
                running: "This Matrix server is running. To chat, sign in with a Matrix app.",
                address: "Server address",
                qrCodeLabel: "QR code of the server address",
                scan: "Scan the code with your phone’s camera app to open this page there.",
                useBrowserAddress: "Use the address that your browser shows for this page.",
                setAddress:
                    "To show the address and a QR code here, an administrator must configure this setting:",
                withElement: "Sign in with Element",
                installElement: "Install Element on your computer, or Element X on your phone.",
                changeServer:
                    "Open the app, start to sign in, and change the homeserver or account provider.",
                enterAddress: "Enter the server address, then sign in with your account.",
                withOtherApps: "Sign in with another app",
                otherApps:
                    "You can also use apps such as FluffyChat, Cinny or Nheko. Enter the server address when the app asks for a homeserver.",
                listOfApps: "List of Matrix apps",
                askForAccount: "If you have no account, ask the administrator of this server.",
                createAccount: "If you have no account, you can create one in the app.",
                manageAccount: "Manage your account"
            )
        case .german:
            LandingStrings(
                running:
                    "Dieser Matrix-Server läuft. Melden Sie sich zum Chatten mit einer Matrix-App an.",
                address: "Serveradresse",
                qrCodeLabel: "QR-Code der Serveradresse",
                scan:
                    "Scannen Sie den Code mit der Kamera-App Ihres Smartphones, um diese Seite dort zu öffnen.",
                useBrowserAddress:
                    "Verwenden Sie die Adresse, die Ihr Browser für diese Seite anzeigt.",
                setAddress:
                    "Damit hier die Adresse und ein QR-Code erscheinen, muss ein Administrator diese Einstellung festlegen:",
                withElement: "Mit Element anmelden",
                installElement:
                    "Installieren Sie Element auf Ihrem Computer oder Element X auf Ihrem Smartphone.",
                changeServer:
                    "Öffnen Sie die App, beginnen Sie die Anmeldung und ändern Sie den Homeserver oder Kontoanbieter.",
                enterAddress:
                    "Geben Sie die Serveradresse ein und melden Sie sich mit Ihrem Konto an.",
                withOtherApps: "Mit einer anderen App anmelden",
                otherApps:
                    "Sie können auch Apps wie FluffyChat, Cinny oder Nheko verwenden. Geben Sie die Serveradresse ein, wenn die App nach einem Homeserver fragt.",
                listOfApps: "Liste der Matrix-Apps",
                askForAccount:
                    "Wenn Sie kein Konto haben, wenden Sie sich an den Administrator dieses Servers.",
                createAccount: "Wenn Sie kein Konto haben, können Sie in der App eines erstellen.",
                manageAccount: "Konto verwalten"
            )
        case .chinese:
            LandingStrings(
                running: "此 Matrix 服务器正在运行。请使用 Matrix 应用登录后开始聊天。",
                address: "服务器地址",
                qrCodeLabel: "服务器地址的二维码",
                scan: "用手机的相机应用扫描二维码，即可在手机上打开此页面。",
                useBrowserAddress: "请使用浏览器地址栏中显示的本页地址。",
                setAddress: "要在此处显示地址和二维码，管理员需要配置以下设置：",
                withElement: "使用 Element 登录",
                installElement: "在电脑上安装 Element，或在手机上安装 Element X。",
                changeServer: "打开应用，开始登录，并更改主服务器或账户提供方。",
                enterAddress: "输入服务器地址，然后使用您的账户登录。",
                withOtherApps: "使用其他应用登录",
                otherApps: "您也可以使用 FluffyChat、Cinny 或 Nheko 等应用。当应用询问主服务器时，请输入服务器地址。",
                listOfApps: "Matrix 应用列表",
                askForAccount: "如果您还没有账户，请联系此服务器的管理员。",
                createAccount: "如果您还没有账户，可以在应用中创建。",
                manageAccount: "管理您的账户"
            )
        }
    }
}
