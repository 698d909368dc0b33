/// Every sentence of the server's notices, in one language. `%` stands for what differs.
struct NoticeWords: Sendable {
    /// Who speaks, as the room shows them.
    let speaker: String
    let room: String
    let topic: String
    /// Behind the sentence that says what happened, without its full stop.
    let named: String
    let stop: String
    let count: String
    let time: String
    let address: String
    let lookAfter: String
    let changePassword: String
    let inquire: String
    let ask: String
    let sentence: @Sendable (AccountNotice) -> String

    static func of(_ language: PageLanguage) -> NoticeWords {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = NoticeWords(
        speaker: "Notices",
        room: "Notices of %",
        topic: "Here the server tells you what happens to your account. Nobody else can read it.",
        named: ": “%”",
        stop: ".",
        count: "That was % times within an hour. The last time:",
        time: "Time: % (UTC)",
        address: "Address: %",
        lookAfter: "If it was not you, log out what you do not know, and change your password: %",
        changePassword:
            "If it was not you, log out the devices that you do not know, and change your password.",
        inquire: "If you did not expect it, look into it: the record has all of it.",
        ask: "If you did not ask for it, talk to those who run this server."
    ) { notice in
        switch notice {
        case .newDevice: "A new device was logged in to your account"
        case .passwordChanged: "The password of your account was changed"
        case .authenticatorAdded: "An authenticator app was set up for your account"
        case .authenticatorRemoved: "The authenticator app of your account was removed"
        case .passkeyAdded: "A passkey was set up for your account"
        case .passkeyRemoved: "A passkey of your account was removed"
        case .recoveryCodesMade:
            "New recovery codes were made for your account, and the old ones are void"
        case .recoveryCodeUsed: "Somebody logged in to your account with a recovery code"
        case .appPasswordMade: "An app password was made for your account"
        case .appPasswordRemoved: "An app password of your account was removed"
        case .accountLinked: "Your account can now be opened from another one"
        case .accountUnlinked: "Your account can no longer be opened from another one"
        case .oldTokenUsed:
            "A device of yours was logged out, because somebody used an old copy of its login"
        case .doneOnMachine: "Somebody changed something on one of the server's machines"
        case .erasureAsked: "Somebody asked to erase a person or a room"
        case .passwordSet:
            "An administrator gave your account a new password and removed its second factors"
        case .rescued:
            "An administrator took the second factors off your account, and made a link that logs in to it"
        }
    }

    private static let german = NoticeWords(
        speaker: "Mitteilungen",
        room: "Mitteilungen von %",
        topic:
            "Hier sagt Ihnen der Server, was mit Ihrem Konto geschieht. Niemand sonst kann es lesen.",
        named: ": „%“",
        stop: ".",
        count: "Das war %-mal innerhalb einer Stunde. Das letzte Mal:",
        time: "Zeit: % (UTC)",
        address: "Adresse: %",
        lookAfter:
            "Wenn Sie das nicht waren: Melden Sie ab, was Sie nicht kennen, und ändern Sie Ihr Passwort: %",
        changePassword:
            "Wenn Sie das nicht waren: Melden Sie Geräte ab, die Sie nicht kennen, und ändern Sie Ihr Passwort.",
        inquire: "Wenn Sie das nicht erwartet haben, gehen Sie dem nach: Alles steht im Protokoll.",
        ask:
            "Wenn Sie nicht darum gebeten haben, sprechen Sie mit denen, die diesen Server betreiben."
    ) { notice in
        switch notice {
        case .newDevice: "Ein neues Gerät wurde bei Ihrem Konto angemeldet"
        case .passwordChanged: "Das Passwort Ihres Kontos wurde geändert"
        case .authenticatorAdded: "Eine Authenticator-App wurde für Ihr Konto eingerichtet"
        case .authenticatorRemoved: "Die Authenticator-App Ihres Kontos wurde entfernt"
        case .passkeyAdded: "Ein Passkey wurde für Ihr Konto eingerichtet"
        case .passkeyRemoved: "Ein Passkey Ihres Kontos wurde entfernt"
        case .recoveryCodesMade:
            "Für Ihr Konto gibt es neue Wiederherstellungscodes, und die alten gelten nicht mehr"
        case .recoveryCodeUsed:
            "Jemand hat sich mit einem Wiederherstellungscode bei Ihrem Konto angemeldet"
        case .appPasswordMade: "Ein App-Passwort wurde für Ihr Konto angelegt"
        case .appPasswordRemoved: "Ein App-Passwort Ihres Kontos wurde entfernt"
        case .accountLinked: "Ihr Konto lässt sich jetzt von einem anderen aus öffnen"
        case .accountUnlinked: "Ihr Konto lässt sich nicht mehr von einem anderen aus öffnen"
        case .oldTokenUsed:
            "Eines Ihrer Geräte wurde abgemeldet, weil jemand eine alte Kopie seiner Anmeldung benutzt hat"
        case .doneOnMachine: "Jemand hat auf einer Maschine des Servers etwas geändert"
        case .erasureAsked: "Jemand hat beantragt, eine Person oder einen Raum zu löschen"
        case .passwordSet:
            "Ein Administrator hat Ihrem Konto ein neues Passwort gegeben und die zweiten Faktoren entfernt"
        case .rescued:
            "Ein Administrator hat die zweiten Faktoren Ihres Kontos entfernt und einen Link zum Anmelden erstellt"
        }
    }

    private static let chinese = NoticeWords(
        speaker: "通知",
        room: "% 的通知",
        topic: "服务器在这里告知您账户发生的变化。其他人无法阅读。",
        named: "：“%”",
        stop: "。",
        count: "一小时内共发生 % 次。最近一次：",
        time: "时间：%（UTC）",
        address: "地址：%",
        lookAfter: "如果不是您本人操作，请注销您不认识的设备，并更改密码： %",
        changePassword: "如果不是您本人操作，请注销您不认识的设备，并更改密码。",
        inquire: "如果这出乎您的意料，请查明原因：审计记录中有全部内容。",
        ask: "如果这不是您要求的，请联系此服务器的管理者。"
    ) { notice in
        switch notice {
        case .newDevice: "有新设备登录了您的账户"
        case .passwordChanged: "您的账户密码已更改"
        case .authenticatorAdded: "已为您的账户设置身份验证器应用"
        case .authenticatorRemoved: "您账户的身份验证器应用已移除"
        case .passkeyAdded: "已为您的账户设置通行密钥"
        case .passkeyRemoved: "您账户的一个通行密钥已移除"
        case .recoveryCodesMade: "已为您的账户生成新的恢复代码，旧代码已失效"
        case .recoveryCodeUsed: "有人使用恢复代码登录了您的账户"
        case .appPasswordMade: "已为您的账户创建应用密码"
        case .appPasswordRemoved: "您账户的一个应用密码已移除"
        case .accountLinked: "现在可以通过另一个账户打开您的账户"
        case .accountUnlinked: "不再能通过另一个账户打开您的账户"
        case .oldTokenUsed: "您的一台设备已被注销，因为有人使用了其登录信息的旧副本"
        case .doneOnMachine: "有人在服务器的一台机器上进行了更改"
        case .erasureAsked: "有人请求抹除某个用户或房间"
        case .passwordSet: "管理员为您的账户设置了新密码，并移除了第二重验证"
        case .rescued: "管理员移除了您账户的第二重验证，并生成了一个可登录的链接"
        }
    }
}
