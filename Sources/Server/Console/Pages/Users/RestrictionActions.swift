import Accounts
import AdminDefinitions
import WebUI

/// The actions that lock, suspend and deactivate an account. `%` stands for the user ID.
extension ConsoleAction {
    static let lockUser = restriction(
        "users/lock",
        Text("Lock account", "Konto sperren", "锁定账户"),
        command: \.userLock,
        isDestructive: true,
        effect: Text(
            "% will be unable to use the account until it is unlocked. Devices and messages are kept.",
            "% kann das Konto nicht benutzen, bis es entsperrt wird. Geräte und Nachrichten bleiben erhalten.",
            "% 在解锁前将无法使用该账户。设备和消息会保留。"
        )
    ) { _ in Text("% has been locked.", "% wurde gesperrt.", "已锁定 %。") }

    static let unlockUser = restriction(
        "users/unlock",
        Text("Unlock account", "Konto entsperren", "解锁账户"),
        command: \.userUnlock,
        effect: Text(
            "% will be able to use the account again.",
            "% kann das Konto wieder benutzen.",
            "% 将可以重新使用该账户。"
        )
    ) { response in
        guard response.lockedByProvider else {
            return Text("% has been unlocked.", "% wurde entsperrt.", "已解锁 %。")
        }
        return Text(
            "% remains locked until the identity provider confirms the user again.",
            "% bleibt gesperrt, bis der Identitätsanbieter den Benutzer wieder bestätigt.",
            "在身份提供商再次确认该用户之前，% 仍处于锁定状态。"
        )
    }

    static let suspendUser = restriction(
        "users/suspend",
        Text("Suspend account", "Auf Lesen beschränken", "暂停账户"),
        command: \.userSuspend,
        isDestructive: true,
        effect: Text(
            "% will still be able to read, but not to send messages or join rooms.",
            "% kann weiterhin lesen, aber keine Nachrichten senden und keine Räume betreten.",
            "% 仍可阅读，但无法发送消息或加入房间。"
        )
    ) { _ in Text("% has been suspended.", "% kann nur noch lesen.", "已暂停 %。") }

    static let unsuspendUser = restriction(
        "users/unsuspend",
        Text("End suspension", "Beschränkung aufheben", "解除暂停"),
        command: \.userUnsuspend,
        effect: Text(
            "% will be able to send messages and join rooms again.",
            "% kann wieder Nachrichten senden und Räume betreten.",
            "% 将可以重新发送消息和加入房间。"
        )
    ) { _ in
        Text("% is no longer suspended.", "% ist nicht mehr beschränkt.", "已解除 % 的暂停。")
    }

    static let deactivateUser = ConsoleAction(
        "users/deactivate",
        Text("Deactivate account", "Konto deaktivieren", "停用账户"),
        command: \.userDeactivate,
        isDestructive: true,
        back: toUser
    ) { c in
        let user = try c.otherUser()
        let effect = c.t(
            "After a second administrator approves, the user is signed out and leaves all rooms, and the user’s messages and files are erased. This cannot be undone, and the username cannot be used again. To block the account now, lock it.",
            "Nach der Genehmigung durch einen zweiten Administrator wird der Benutzer abgemeldet und verlässt alle Räume, und seine Nachrichten und Dateien werden gelöscht. Das ist endgültig, und der Benutzername kann nicht wieder verwendet werden. Um das Konto sofort zu blockieren, sperren Sie es.",
            "另一位管理员批准后，该用户将被退出登录并离开所有房间，其消息和文件将被清除。此操作无法撤销，且该用户名无法再次使用。如需立即阻止使用，请锁定账户。"
        )
        let warning = c.notice(
            .warning,
            c.t(
                "This only requests approval. The account stays active until then.",
                "Sie beantragen nur die Genehmigung. Bis dahin bleibt das Konto aktiv.",
                "此操作仅提交审批申请。获得批准前，账户仍可使用。"
            ),
            "<p>\(effect)</p>"
        )
        return ActionForm(
            summary: c.t(
                "\(user.userID) will be signed out and leave all rooms. This cannot be undone, and the username cannot be used again.",
                "\(user.userID) wird abgemeldet und verlässt alle Räume. Das lässt sich nicht rückgängig machen, und der Benutzername kann nicht erneut vergeben werden.",
                "\(user.userID) 将退出登录并离开所有房间。此操作无法撤销，该用户名也无法再次使用。"
            ),
            details: c.identity(of: user),
            fields: [
                c.checkbox(
                    "erase",
                    c.t(
                        "Also erase the user’s messages and files",
                        "Auch Nachrichten und Dateien des Benutzers löschen",
                        "同时清除该用户的消息和文件"
                    ),
                    hint: c.t(
                        "A second administrator must approve an erasure.",
                        "Ein zweiter Administrator muss die Löschung genehmigen.",
                        "清除操作须经另一位管理员批准。"
                    )
                ),
                "<div class=\"if-erase\">\(warning)</div>",
            ],
            typedConfirmation: user.userID,
            buttonLabel: """
                <span class="unless-erase">\(c.label(ofAction: "user.deactivate"))</span>\
                <span class="if-erase">\(c.label(ofAction: "approval.request"))</span>
                """
        )
    } perform: { c in
        let request = UserDeactivateRequest(
            name: try c.otherUser().userID,
            erase: c.isChecked("erase")
        )
        return try c.run(\.userDeactivate, request).result {
            .done(
                c.t("% has been deactivated.", "% wurde deaktiviert.", "已停用 %。")
                    .filled(with: $0.userID)
            )
        }
    }

    /// Creates an action whose only argument is another user's account.
    private static func restriction<Response>(
        _ path: String,
        _ title: Text,
        command: any CommandKey<NameRequest, Response> & Sendable,
        isDestructive: Bool = false,
        effect: Text,
        outcome: @escaping @Sendable (Response) -> Text
    ) -> ConsoleAction where Response: Codable & Sendable {
        ConsoleAction(path, title, command: command, isDestructive: isDestructive, back: toUser) {
            c in
            let user = try c.otherUser()
            return ActionForm(
                summary: effect[c.language].filled(with: user.userID),
                details: c.identity(of: user)
            )
        } perform: { c in
            let name = try c.otherUser().userID
            let response = try c.run(command, NameRequest(name: name))
            return .done(outcome(response)[c.language].filled(with: name))
        }
    }
}
