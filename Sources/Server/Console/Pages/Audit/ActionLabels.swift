extension ConsoleContext {
    /// Returns the readable name of an audit action or a command. Rare actions keep their ID.
    func label(ofAction action: String) -> String {
        switch action {
        case "login": t("Sign in", "Anmelden", "登录")
        case "logout": t("Sign out", "Abmelden", "退出登录")
        case "token.reuse":
            t("Reuse of a refresh token", "Refresh-Token wiederverwendet", "刷新令牌被重复使用")
        case "account.register": t("Register", "Registrieren", "注册")
        case "account.change-password":
            t("Change own password", "Eigenes Passwort ändern", "更改自己的密码")
        case "account.change-credentials":
            t("Change own sign-in methods", "Eigene Anmeldemethoden ändern", "更改自己的登录方式")
        case "account.deactivate":
            t("Deactivate own account", "Eigenes Konto deaktivieren", "停用自己的账户")
        case "account.request-erasure":
            t("Request own erasure", "Eigene Löschung beantragen", "申请清除自己的数据")
        case "user.list": t("List users", "Benutzer auflisten", "列出用户")
        case "user.show": t("View user", "Benutzer ansehen", "查看用户")
        case "user.create": t("Create user", "Benutzer anlegen", "创建用户")
        case "user.invite": t("Invite user", "Benutzer einladen", "邀请用户")
        case "user.lock", "oidc.lock", "ldap.lock": t("Lock account", "Konto sperren", "锁定账户")
        case "user.unlock", "oidc.unlock", "ldap.unlock":
            t("Unlock account", "Konto entsperren", "解锁账户")
        case "user.suspend": t("Suspend account", "Auf Lesen beschränken", "暂停账户")
        case "user.unsuspend": t("End suspension", "Beschränkung aufheben", "解除暂停")
        case "user.logout": t("Sign out user", "Benutzer abmelden", "让用户退出登录")
        case "user.reset-password": t("Reset password", "Passwort zurücksetzen", "重置密码")
        case "user.recover":
            t(
                "Reset password and two-factor",
                "Passwort und zweiten Faktor zurücksetzen",
                "重置密码和双重验证"
            )
        case "user.link": t("Link identity", "Identität verknüpfen", "关联身份")
        case "user.unlink": t("Unlink identity", "Identität trennen", "取消关联身份")
        case "user.deactivate": t("Deactivate account", "Konto deaktivieren", "停用账户")
        case "invitation.list": t("List invitations", "Einladungen auflisten", "列出邀请")
        case "invitation.revoke": t("Revoke invitation", "Einladung widerrufen", "撤销邀请")
        case "role.list": t("List roles", "Rollen auflisten", "列出角色")
        case "role.assign", "role.sync": t("Change role", "Rolle ändern", "更改角色")
        case "token.create": t("Create service token", "Dienst-Token erstellen", "创建服务令牌")
        case "token.list": t("List service tokens", "Dienst-Token auflisten", "列出服务令牌")
        case "token.revoke": t("Revoke service token", "Dienst-Token widerrufen", "撤销服务令牌")
        case "integration.list", "integration.show":
            t("View integrations", "Integrationen ansehen", "查看集成")
        case "integration.pause": t("Pause integration", "Integration pausieren", "暂停集成")
        case "integration.resume": t("Resume integration", "Integration fortsetzen", "恢复集成")
        case "integration.skip":
            t("Skip failing events", "Fehlgeschlagene Ereignisse überspringen", "跳过失败的事件")
        case "integration.resend": t("Resend events", "Ereignisse erneut senden", "重新发送事件")
        case "integration.discard": t("Discard events", "Ereignisse verwerfen", "丢弃事件")
        case "integration.remove": t("Remove integration", "Integration entfernen", "移除集成")
        case "integration.send":
            t("Messages of an integration", "Nachrichten einer Integration", "集成发送的消息")
        case "integration.create-bot": t("Create bot account", "Bot-Konto anlegen", "创建机器人账户")
        case "appservice.act":
            t("Service acted as a user", "Dienst handelte als Benutzer", "服务以用户身份操作")
        case "integration.miss":
            t("Events not delivered", "Ereignisse nicht zugestellt", "事件未能投递")
        case "assistant.model-call": t("Requests to a model", "Anfragen an ein Modell", "模型请求")
        case "assistant.tool-call": t("Reads by a model", "Lesezugriffe eines Modells", "模型读取")
        case "agent.read": t("Reads by an agent", "Lesezugriffe eines Agenten", "智能体读取")
        case "agent.send": t("Message from an agent", "Nachricht eines Agenten", "智能体发送消息")
        case "agent.propose": t("Propose message", "Nachricht vorschlagen", "提议消息")
        case "agent.approve": t("Approve message", "Nachricht genehmigen", "批准消息")
        case "agent.reject": t("Reject message", "Nachricht ablehnen", "拒绝消息")
        case "agent.grant": t("Connect agent", "Agent verbinden", "连接智能体")
        case "agent.revoke": t("Revoke agent access", "Agentenzugriff widerrufen", "撤销智能体访问权限")
        case "agent.stop": t("Stop all agents", "Alle Agenten stoppen", "停止所有智能体")
        case "agent.resume": t("Resume agents", "Agenten fortsetzen", "恢复智能体")
        case "appservice.add":
            t("Add application service", "Anwendungsdienst hinzufügen", "添加应用服务")
        case "appservice.rotate":
            t("Rotate service tokens", "Dienst-Token wechseln", "轮换应用服务令牌")
        case "webhook.add": t("Add webhook", "Webhook hinzufügen", "添加 Webhook")
        case "webhook.rotate":
            t("Rotate webhook secret", "Webhook-Geheimnis wechseln", "轮换 Webhook 密钥")
        case "assistant.add": t("Add assistant", "Assistent hinzufügen", "添加助手")
        case "assistant.set": t("Change assistant", "Assistent ändern", "更改助手")
        case "access.change": t("Change IP rules", "IP-Regeln ändern", "更改 IP 规则")
        case "access.confirm": t("Confirm IP rules", "IP-Regeln bestätigen", "确认 IP 规则")
        case "access.block": t("Blocked by an IP rule", "Durch IP-Regel gesperrt", "被 IP 规则阻止")
        case "approval.request": t("Request approval", "Genehmigung beantragen", "申请审批")
        case "approval.list", "approval.show": t("View approvals", "Genehmigungen ansehen", "查看审批")
        case "approval.approve": t("Approve request", "Antrag genehmigen", "批准请求")
        case "approval.cancel": t("Reject request", "Antrag ablehnen", "拒绝请求")
        case "audit.list", "audit.show": t("View audit log", "Audit-Log ansehen", "查看审计日志")
        case "audit.export": t("Export audit log", "Audit-Log exportieren", "导出审计日志")
        case "room.list": t("List rooms", "Räume auflisten", "列出房间")
        case "room.show": t("View room", "Raum ansehen", "查看房间")
        case "report.list": t("List abuse reports", "Meldungen auflisten", "列出举报")
        case "report.close": t("Close abuse report", "Meldung schließen", "关闭举报")
        case "media.list": t("List files", "Dateien auflisten", "列出文件")
        case "media.quarantine": t("Change file quarantine", "Quarantäne ändern", "更改文件隔离状态")
        case "media.purge": t("Delete files", "Dateien löschen", "删除文件")
        case "media.withdraw": t("Withdraw own file", "Eigene Datei zurückziehen", "撤回自己的文件")
        case "retention.set": t("Change retention", "Aufbewahrung ändern", "更改保留策略")
        case "retention.resume": t("Resume expiry", "Ablauf fortsetzen", "恢复过期删除")
        case "retention.set-room": t("Change room retention", "Raumfrist ändern", "更改房间保留期限")
        case "hold.read": t("Read held content", "Gesperrte Inhalte lesen", "读取保留的内容")
        case "hold.read-file": t("Read held file", "Gesperrte Datei lesen", "读取保留的文件")
        case "hold.list": t("List legal holds", "Löschsperren auflisten", "列出法律保留")
        case "hold.place": t("Place legal hold", "Löschsperre setzen", "设置法律保留")
        case "hold.lift": t("Lift legal hold", "Löschsperre aufheben", "解除法律保留")
        case "hold.export": t("Export held room", "Gesperrten Raum exportieren", "导出保留的房间")
        case "keys.rotate-cluster": t("Rotate server keys", "Serverschlüssel wechseln", "轮换服务器密钥")
        case "keys.rotate": t("Rotate key", "Schlüssel wechseln", "轮换密钥")
        case "keys.rotate-root": t("Rotate root key", "Root-Schlüssel wechseln", "轮换根密钥")
        case "keys.rotate-join-secret":
            t("Create join secret", "Beitrittsgeheimnis erstellen", "创建加入密钥")
        case "keys.shred-room": t("Erase room", "Raum löschen", "清除房间")
        case "backup.start": t("Start backups", "Backups starten", "启动备份")
        case "backup.stop": t("Stop backups", "Backups stoppen", "停止备份")
        case "backup.keep": t("Change backup period", "Backup-Zeitraum ändern", "更改备份保留期")
        case "backup.drill", "backup.note-drill":
            t("Run restore drill", "Wiederherstellung testen", "运行恢复演练")
        case "cluster.add": t("Create join token", "Beitritts-Token erstellen", "创建加入令牌")
        case "cluster.join": t("Join cluster", "Cluster beitreten", "加入集群")
        case "cluster.drain": t("Drain node", "Knoten entlasten", "排空节点")
        case "cluster.undrain": t("Return node to service", "Knoten wieder einsetzen", "恢复节点服务")
        case "cluster.remove": t("Remove node", "Knoten entfernen", "移除节点")
        case "cluster.finalize": t("Finalize upgrade", "Upgrade finalisieren", "最终确认升级")
        case "cluster.feature-level": t("Raise feature level", "Funktionsstufe erhöhen", "提升功能级别")
        case "cluster.placement.set": t("Change placement policy", "Platzierung ändern", "更改放置策略")
        case "alert.silence": t("Silence alert", "Alarm stummschalten", "静默告警")
        case "alert.unsilence": t("End silence", "Stummschaltung beenden", "取消静默")
        case "detection.raise": t("Attack detected", "Angriff erkannt", "检测到攻击")
        case "detection.omit": t("Further attacks detected", "Weitere Angriffe erkannt", "检测到更多攻击")
        case "detection.respond": t("Respond to attack", "Auf Angriff reagieren", "响应攻击")
        case "detection.list": t("List detections", "Erkennungen auflisten", "列出异常检测")
        case "detection.dismiss": t("Dismiss detection", "Erkennung verwerfen", "忽略异常检测")
        case "node.start": t("Start node", "Knoten starten", "启动节点")
        case "config.change": t("Change setting", "Einstellung ändern", "更改设置")
        case "config.reload": t("Reload settings", "Einstellungen neu laden", "重新加载设置")
        default: action
        }
    }
}
