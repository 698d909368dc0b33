/// The lists of all pages and actions.
extension ConsolePage {
    /// Every page. The sidebar lists the pages that have an icon, in this order.
    static let all: [ConsolePage] = [
        overview, alerts, cluster, backups,
        users, groups, group, invitations, email, roles, user,
        rooms, abuseReports, media, legalHolds, retention, room,
        integrations,
        detections, ipRules, approvals, keys, serviceTokens,
        audit, auditEntry,
        policies, settings, help,
    ]
}

extension ConsoleAction {
    static let all: [ConsoleAction] = [
        silenceAlert, unsilenceAlert, testEmail, drainNode, undrainNode, removeNode, runDrill,
        finishRestore,
        inviteUser, revokeInvitation, assignRole, recoverUser, endSessions, lockUser, unlockUser,
        recoverPassword, recoverSecondFactor,
        suspendUser, unsuspendUser, deactivateUser, reactivateUser,
        editUser, changeKind, linkUser, importUsers, signInLinks, emailSignInLinks,
        closeReport, quarantineFile, releaseFile, placeHold, liftHold, changeRetention,
        createGroup, renameGroup, deleteGroup, addGroupMembers, removeGroupMember, linkGroup,
        saveGroupLink, unlinkGroup, confirmRemovals, discardLocks,
        redactReport, createRoom, appointAdministrator, addRoomMembers, removeRoomMember,
        archiveRoom, unarchiveRoom, releaseAlias,
        pauseIntegration, resumeIntegration, removeIntegration, stopAgents, resumeAgents,
        skipEvents, resendEvents, discardEvents, addWebhook,
        revokeAgent, changePolicy, resetPolicy,
        dismissDetection, addIPRule, removeIPRule, clearIPRules, confirmIPRules, approveRequest,
        cancelRequest, rotateKey, createToken, revokeToken,
    ]
}
