import Accounts

/// The localised strings of the `warbler login` pages. `%` is a placeholder.
struct CLILoginStrings: Sendable {
    let title: String
    let code: String
    let wrongCode: String
    let reason: String
    let consentTitle: String
    let permissions: String
    let onlyIfYours: String
    let differentNetwork: String
    let allow: String
    let enterConfirmationCode: String
    let doNotShare: String
    let noRole: String

    static func of(_ language: PageLanguage) -> CLILoginStrings {
        switch language {
        case .english:
            CLILoginStrings(
                title: "Sign in to the Warbler CLI",
                code: "Code shown in your terminal",
                wrongCode:
                    "This code is incorrect, has expired or has already been used. Run “warbler login” to get a new code.",
                reason:
                    "The Warbler command-line tool (CLI) is requesting permission to administer this server as you.",
                consentTitle: "Authorise the Warbler CLI?",
                permissions:
                    "For 8 hours, the CLI will have all the permissions of your role (%). It will not appear in your list of devices.",
                onlyIfYours:
                    "Continue only if you just ran “warbler login” yourself and your terminal shows this code:",
                differentNetwork:
                    "This request came from a different network than this browser. If someone sent you this link or code, select “Cancel”.",
                allow: "Authorise",
                enterConfirmationCode: "Enter this confirmation code in your terminal",
                doNotShare:
                    "Never share this code or enter it on a website. An attacker could use it to administer this server as you.",
                noRole:
                    "This account has no administrative role, so it cannot use the console or the CLI. Ask a server owner to assign you a role."
            )
        case .german:
            CLILoginStrings(
                title: "Bei der Warbler-CLI anmelden",
                code: "Code aus Ihrem Terminal",
                wrongCode:
                    "Dieser Code ist falsch, abgelaufen oder wurde bereits verwendet. Führen Sie „warbler login“ aus, um einen neuen Code zu erhalten.",
                reason:
                    "Das Warbler-Kommandozeilentool (CLI) möchte diesen Server in Ihrem Namen verwalten.",
                consentTitle: "Warbler-CLI autorisieren?",
                permissions:
                    "Die CLI erhält für 8 Stunden alle Berechtigungen Ihrer Rolle (%). Sie erscheint nicht in Ihrer Geräteliste.",
                onlyIfYours:
                    "Fahren Sie nur fort, wenn Sie „warbler login“ gerade selbst ausgeführt haben und Ihr Terminal diesen Code anzeigt:",
                differentNetwork:
                    "Diese Anfrage stammt aus einem anderen Netzwerk als dieser Browser. Wenn Ihnen jemand diesen Link oder Code geschickt hat, wählen Sie „Abbrechen“.",
                allow: "Autorisieren",
                enterConfirmationCode: "Bestätigungscode im Terminal eingeben",
                doNotShare:
                    "Geben Sie diesen Code niemals weiter und geben Sie ihn auf keiner Website ein. Ein Angreifer könnte damit diesen Server in Ihrem Namen verwalten.",
                noRole:
                    "Dieses Konto hat keine Administrationsrolle und kann daher weder die Konsole noch die CLI verwenden. Bitten Sie einen Eigentümer des Servers, Ihnen eine Rolle zuzuweisen."
            )
        case .chinese:
            CLILoginStrings(
                title: "登录 Warbler 命令行工具",
                code: "终端中显示的代码",
                wrongCode: "此代码不正确、已过期或已被使用。请运行“warbler login”获取新代码。",
                reason: "Warbler 命令行工具请求以您的身份管理此服务器。",
                consentTitle: "授权命令行工具？",
                permissions: "命令行工具将在 8 小时内拥有您的角色（%）的全部权限。它不会出现在您的设备列表中。",
                onlyIfYours: "请确认您刚刚亲自运行了“warbler login”，且终端显示的代码与下方一致，再继续：",
                differentNetwork: "此请求来自与当前浏览器不同的网络。如果此链接或代码是他人发给您的，请选择“取消”。",
                allow: "授权",
                enterConfirmationCode: "在终端中输入此确认码",
                doNotShare: "切勿将此确认码告诉他人或在任何网站上输入。攻击者可能利用它以您的身份管理此服务器。",
                noRole: "此账户没有管理角色，无法使用管理控制台或命令行工具。请联系服务器所有者为您分配角色。"
            )
        }
    }
}
