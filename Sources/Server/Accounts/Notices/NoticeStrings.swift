/// The localised strings of server notices in one language. `%` is a placeholder.
struct NoticeStrings: Sendable {
    /// The display name of the server notices user.
    let senderName: String
    var roomName: String
    var topic: String
    /// The text that follows the description of the event, before the full stop.
    let nameSuffix: String
    let fullStop: String
    let count: String
    let time: String
    let address: String
    let reviewAccount: String
    let changePassword: String
    let checkAuditLog: String
    let contactAdministrator: String
    let sentence: @Sendable (AccountNotice) -> String

    static func of(_ language: PageLanguage) -> NoticeStrings {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = NoticeStrings(
        senderName: "Server notices",
        roomName: "Server notices (%)",
        topic: "Security alerts for your account. Other users cannot join this room.",
        nameSuffix: ": “%”",
        fullStop: ".",
        count: "This happened % times within an hour. Most recent occurrence:",
        time: "Time: % (UTC)",
        address: "IP address: %",
        reviewAccount:
            "If this was not you, change your password and sign out any devices that you do not recognise: %",
        changePassword:
            "If this was not you, change your password and sign out any devices that you do not recognise.",
        checkAuditLog: "If you did not expect this, check the audit log.",
        contactAdministrator: "If you did not request this, contact your administrator immediately."
    ) { notice in
        switch notice {
        case .newDevice: "A new device signed in to your account"
        case .passwordChanged: "Your password was changed"
        case .authenticatorAdded: "An authenticator app was added to your account"
        case .authenticatorRemoved: "The authenticator app was removed from your account"
        case .passkeyAdded: "A passkey was added to your account"
        case .passkeyRemoved: "A passkey was removed from your account"
        case .recoveryCodesMade:
            "New recovery codes were generated for your account. The previous codes no longer work"
        case .recoveryCodeUsed: "A recovery code was used to sign in to your account"
        case .appPasswordMade: "An app password was created for your account"
        case .appPasswordRemoved: "One of your app passwords was revoked"
        case .accountLinked:
            "An external account was linked to your account and can now be used to sign in"
        case .accountUnlinked: "An external account was unlinked from your account"
        case .oldTokenUsed:
            "One of your devices was signed out because an old sign-in token was reused and may have been stolen"
        case .doneOnMachine: "An administrative command was run locally on a server node"
        case .approvalRequested:
            "An erasure or another sensitive action is waiting for approval. To review the request, run"
        case .integrationPaused: "An integration was paused because its deliveries kept failing"
        case .agentProposal:
            "An AI agent has proposed a message in your name. Review it within ten minutes"
        case .passwordSet:
            "An administrator reset your password and removed your two-factor authentication methods"
        case .rescued:
            "An administrator removed your two-factor authentication methods and created an account recovery link"
        }
    }

    private static let german = NoticeStrings(
        senderName: "Serverhinweise",
        roomName: "Serverhinweise (%)",
        topic:
            "Sicherheitshinweise zu Ihrem Konto. Andere Benutzer können diesem Raum nicht beitreten.",
        nameSuffix: ": „%“",
        fullStop: ".",
        count: "Dies ist innerhalb einer Stunde %-mal vorgekommen. Zuletzt:",
        time: "Zeitpunkt: % (UTC)",
        address: "IP-Adresse: %",
        reviewAccount:
            "Wenn Sie das nicht waren, ändern Sie Ihr Passwort und melden Sie unbekannte Geräte ab: %",
        changePassword:
            "Wenn Sie das nicht waren, ändern Sie Ihr Passwort und melden Sie unbekannte Geräte ab.",
        checkAuditLog: "Wenn Sie dies nicht erwartet haben, prüfen Sie das Audit-Log.",
        contactAdministrator:
            "Wenn Sie dies nicht angefordert haben, wenden Sie sich sofort an Ihren Administrator."
    ) { notice in
        switch notice {
        case .newDevice: "Ein neues Gerät wurde bei Ihrem Konto angemeldet"
        case .passwordChanged: "Ihr Passwort wurde geändert"
        case .authenticatorAdded: "Ihrem Konto wurde eine Authenticator-App hinzugefügt"
        case .authenticatorRemoved: "Die Authenticator-App wurde aus Ihrem Konto entfernt"
        case .passkeyAdded: "Ihrem Konto wurde ein Passkey hinzugefügt"
        case .passkeyRemoved: "Ein Passkey wurde aus Ihrem Konto entfernt"
        case .recoveryCodesMade:
            "Für Ihr Konto wurden neue Wiederherstellungscodes erstellt. Die bisherigen Codes sind ungültig"
        case .recoveryCodeUsed:
            "Für die Anmeldung bei Ihrem Konto wurde ein Wiederherstellungscode verwendet"
        case .appPasswordMade: "Für Ihr Konto wurde ein App-Passwort erstellt"
        case .appPasswordRemoved: "Eines Ihrer App-Passwörter wurde widerrufen"
        case .accountLinked:
            "Ein externes Konto wurde mit Ihrem Konto verknüpft und kann jetzt zur Anmeldung verwendet werden"
        case .accountUnlinked: "Die Verknüpfung mit einem externen Konto wurde aufgehoben"
        case .oldTokenUsed:
            "Eines Ihrer Geräte wurde abgemeldet, weil ein altes Anmeldetoken erneut verwendet und möglicherweise gestohlen wurde"
        case .doneOnMachine:
            "Auf einem Serverknoten wurde lokal ein Administrationsbefehl ausgeführt"
        case .approvalRequested:
            "Eine Löschung oder eine andere kritische Aktion wartet auf Genehmigung. Prüfen Sie den Antrag mit"
        case .integrationPaused:
            "Eine Integration wurde pausiert, weil die Zustellung dauerhaft fehlgeschlagen ist"
        case .agentProposal:
            "Ein KI-Agent hat eine Nachricht in Ihrem Namen vorgeschlagen. Prüfen Sie sie innerhalb von zehn Minuten"
        case .passwordSet:
            "Ein Administrator hat Ihr Passwort zurückgesetzt und Ihre Methoden zur Zwei-Faktor-Authentifizierung entfernt"
        case .rescued:
            "Ein Administrator hat Ihre Methoden zur Zwei-Faktor-Authentifizierung entfernt und einen Link zur Kontowiederherstellung erstellt"
        }
    }

    private static let chinese = NoticeStrings(
        senderName: "服务器通知",
        roomName: "服务器通知（%）",
        topic: "有关您账户的安全提醒。其他用户无法加入此房间。",
        nameSuffix: "：“%”",
        fullStop: "。",
        count: "一小时内共发生 % 次。最近一次：",
        time: "时间：%（UTC）",
        address: "IP 地址：%",
        reviewAccount: "如非本人操作，请更改密码，并让不认识的设备退出登录： %",
        changePassword: "如非本人操作，请更改密码，并让不认识的设备退出登录。",
        checkAuditLog: "如果您对此操作不知情，请查看审计日志。",
        contactAdministrator: "如果您未提出此请求，请立即联系管理员。"
    ) { notice in
        switch notice {
        case .newDevice: "有新设备登录了您的账户"
        case .passwordChanged: "您的密码已更改"
        case .authenticatorAdded: "您的账户已添加身份验证器应用"
        case .authenticatorRemoved: "您的账户已移除身份验证器应用"
        case .passkeyAdded: "您的账户已添加通行密钥"
        case .passkeyRemoved: "您的账户已移除一个通行密钥"
        case .recoveryCodesMade: "您的账户已生成新的恢复代码，原有代码已失效"
        case .recoveryCodeUsed: "有人使用恢复代码登录了您的账户"
        case .appPasswordMade: "您的账户已创建应用专用密码"
        case .appPasswordRemoved: "您的一个应用专用密码已撤销"
        case .accountLinked: "您的账户已关联一个可用于登录的外部账户"
        case .accountUnlinked: "您的账户已取消关联一个外部账户"
        case .oldTokenUsed: "旧的登录令牌被重复使用，可能已遭窃取，因此您的一台设备已退出登录"
        case .doneOnMachine: "有人在服务器节点上本地执行了管理命令"
        case .approvalRequested: "有一项数据删除或其他敏感操作正在等待批准。如需查看该申请，请运行"
        case .integrationPaused: "一个集成因投递持续失败已被暂停"
        case .agentProposal: "AI 智能体以您的名义提议了一条消息。请在十分钟内审核"
        case .passwordSet: "管理员重置了您的密码，并移除了您的双重验证方式"
        case .rescued: "管理员移除了您的双重验证方式，并创建了账户恢复链接"
        }
    }
}
