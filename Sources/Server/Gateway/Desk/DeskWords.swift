/// What stands on the pages of `warbler login`. `%` stands for what differs.
struct DeskWords: Sendable {
    let title: String
    let code: String
    let wrongCode: String
    let reason: String
    let question: String
    let whatItMay: String
    let onlyIfYours: String
    let elsewhere: String
    let allow: String
    let typeThis: String
    let tellNobody: String
    let noRole: String

    static func of(_ language: PageLanguage) -> DeskWords {
        switch language {
        case .english:
            DeskWords(
                title: "Log in the command line",
                code: "The code that your terminal shows",
                wrongCode:
                    "This code is wrong, over or used up. “warbler login” gives you another one.",
                reason: "The command line “warbler” wants to look after this server in your name.",
                question: "Let the command line in?",
                whatItMay:
                    "For eight hours it may do all that your role (%) may. It is no device of your chats.",
                onlyIfYours:
                    "Go on only if you have just typed “warbler login” yourself, and your terminal shows:",
                elsewhere:
                    "That terminal is in another network than this browser. If somebody sent you here, stop now.",
                allow: "That is my terminal",
                typeThis: "Type this into your terminal",
                tellNobody:
                    "Tell it to nobody, and type it into no website: whoever asks for it wants to act in your name.",
                noRole:
                    "This account has no role that gives commands. Ask an owner of this server for one."
            )
        case .german:
            DeskWords(
                title: "Kommandozeile anmelden",
                code: "Der Code, den Ihr Terminal zeigt",
                wrongCode:
                    "Dieser Code ist falsch, abgelaufen oder verbraucht. „warbler login“ gibt Ihnen einen neuen.",
                reason:
                    "Die Kommandozeile „warbler“ möchte diesen Server in Ihrem Namen verwalten.",
                question: "Die Kommandozeile hereinlassen?",
                whatItMay:
                    "Acht Stunden lang darf sie alles, was Ihre Rolle (%) darf. Sie ist kein Gerät Ihrer Chats.",
                onlyIfYours:
                    "Fahren Sie nur fort, wenn Sie eben selbst „warbler login“ eingegeben haben und Ihr Terminal dies zeigt:",
                elsewhere:
                    "Dieses Terminal ist in einem anderen Netz als Ihr Browser. Hat Sie jemand hergeschickt, brechen Sie jetzt ab.",
                allow: "Das ist mein Terminal",
                typeThis: "Geben Sie dies in Ihr Terminal ein",
                tellNobody:
                    "Sagen Sie es niemandem und geben Sie es auf keiner Website ein: Wer danach fragt, will in Ihrem Namen handeln.",
                noRole:
                    "Dieses Konto hat keine Rolle, die Befehle geben darf. Bitten Sie die Eigentümer dieses Servers um eine."
            )
        case .chinese:
            DeskWords(
                title: "登录命令行",
                code: "您的终端显示的代码",
                wrongCode: "此代码有误、已过期或已被使用。请运行“warbler login”获取新代码。",
                reason: "命令行“warbler”请求以您的名义管理此服务器。",
                question: "允许命令行登录吗？",
                whatItMay: "在八小时内，它可以执行您的角色（%）允许的所有操作。它不是您的聊天设备。",
                onlyIfYours: "仅当您刚刚亲自输入了“warbler login”，且终端显示以下代码时才继续：",
                elsewhere: "该终端与此浏览器不在同一网络。如果是别人让您打开此页面，请立即停止。",
                allow: "这是我的终端",
                typeThis: "请在您的终端中输入以下内容",
                tellNobody: "不要告诉任何人，也不要在任何网站上输入：索要它的人是想冒用您的名义。",
                noRole: "此账户没有可以执行命令的角色。请向此服务器的所有者申请。"
            )
        }
    }
}
