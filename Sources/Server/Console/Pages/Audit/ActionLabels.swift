import Localization

extension ConsoleContext {
    /// Returns the readable name of an audit action or a command. Rare actions keep their ID.
    func label(ofAction action: String) -> String {
        switch action {
        case "login": t("Sign in")
        case "logout": t("Sign out")
        case "token.reuse":
            t("Reuse of a refresh token")
        case "account.register": t("Register")
        case "account.change-password":
            t("Change own password")
        case "account.change-credentials":
            t("Change own sign-in methods")
        case "account.deactivate":
            t("Deactivate own account")
        case "account.request-erasure":
            t("Request own erasure")
        case "user.list": t("List users")
        case "user.show": t("View user")
        case "user.create": t("Create user")
        case "user.invite": t("Invite user")
        case "user.lock", "oidc.lock", "ldap.lock": t("Lock account")
        case "user.unlock", "oidc.unlock", "ldap.unlock":
            t("Unlock account")
        case "user.suspend": t("Suspend account")
        case "user.unsuspend": t("End suspension")
        case "user.logout": t("Sign out user")
        case "user.reset-password": t("Reset password")
        case "user.recover":
            t("Reset password and two-factor")
        case "user.link": t("Link identity")
        case "user.unlink": t("Unlink identity")
        case "user.deactivate": t("Deactivate account")
        case "invitation.list": t("List invitations")
        case "invitation.revoke": t("Revoke invitation")
        case "role.list": t("List roles")
        case "role.assign", "role.sync": t("Change role")
        case "token.create": t("Create service token")
        case "token.list": t("List service tokens")
        case "token.revoke": t("Revoke service token")
        case "integration.list", "integration.show":
            t("View integrations")
        case "integration.pause": t("Pause integration")
        case "integration.resume": t("Resume integration")
        case "integration.skip":
            t("Skip failing events")
        case "integration.resend": t("Resend events")
        case "integration.discard": t("Discard events")
        case "integration.remove": t("Remove integration")
        case "integration.send":
            t("Messages of an integration")
        case "integration.create-bot": t("Create bot account")
        case "appservice.act":
            t("Service acted as a user")
        case "integration.miss":
            t("Events not delivered")
        case "assistant.model-call": t("Requests to a model")
        case "assistant.tool-call": t("Reads by a model")
        case "agent.read": t("Reads by an agent")
        case "agent.send": t("Message from an agent")
        case "agent.propose": t("Propose message")
        case "agent.approve": t("Approve message")
        case "agent.reject": t("Reject message")
        case "agent.grant": t("Connect agent")
        case "agent.revoke": t("Revoke agent access")
        case "agent.stop": t("Stop all agents")
        case "agent.resume": t("Resume agents")
        case "appservice.add":
            t("Add application service")
        case "appservice.rotate":
            t("Rotate service tokens")
        case "webhook.add": t("Add webhook")
        case "webhook.rotate":
            t("Rotate webhook secret")
        case "assistant.add": t("Add assistant")
        case "assistant.set": t("Change assistant")
        case "access.change": t("Change IP rules")
        case "access.confirm": t("Confirm IP rules")
        case "access.block": t("Blocked by an IP rule")
        case "approval.request": t("Request approval")
        case "approval.list", "approval.show": t("View approvals")
        case "approval.approve": t("Approve request")
        case "approval.cancel": t("Reject request")
        case "audit.list", "audit.show": t("View audit log")
        case "audit.export": t("Export audit log")
        case "room.list": t("List rooms")
        case "room.show": t("View room")
        case "report.list": t("List abuse reports")
        case "report.close": t("Close abuse report")
        case "media.list": t("List files")
        case "media.quarantine": t("Change file quarantine")
        case "media.purge": t("Delete files")
        case "media.withdraw": t("Withdraw own file")
        case "retention.set": t("Change retention")
        case "retention.resume": t("Resume expiry")
        case "retention.set-room": t("Change room retention")
        case "hold.read": t("Read held content")
        case "hold.read-file": t("Read held file")
        case "hold.list": t("List legal holds")
        case "hold.place": t("Place legal hold")
        case "hold.lift": t("Lift legal hold")
        case "hold.export": t("Export held room")
        case "keys.rotate-cluster": t("Rotate server keys")
        case "keys.rotate": t("Rotate key")
        case "keys.rotate-root": t("Rotate root key")
        case "keys.rotate-join-secret":
            t("Create join secret")
        case "keys.shred-room": t("Erase room")
        case "backup.start": t("Start backups")
        case "backup.stop": t("Stop backups")
        case "backup.keep": t("Change backup period")
        case "backup.drill", "backup.note-drill":
            t("Run restore drill")
        case "cluster.add": t("Create join token")
        case "cluster.join": t("Join cluster")
        case "cluster.drain": t("Drain node")
        case "cluster.undrain": t("Return node to service")
        case "cluster.remove": t("Remove node")
        case "cluster.finalize": t("Finalize upgrade")
        case "cluster.feature-level": t("Raise feature level")
        case "cluster.placement.set": t("Change placement policy")
        case "alert.silence": t("Silence alert")
        case "alert.unsilence": t("End silence")
        case "detection.raise": t("Attack detected")
        case "detection.omit": t("Further attacks detected")
        case "detection.respond": t("Respond to attack")
        case "detection.list": t("List detections")
        case "detection.dismiss": t("Dismiss detection")
        case "node.start": t("Start node")
        case "config.change": t("Change setting")
        case "config.reload": t("Reload settings")
        default: action
        }
    }
}
