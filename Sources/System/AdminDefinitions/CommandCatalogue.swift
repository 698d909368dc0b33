package import AdminProtocol
import Homeserver

// swift-format-ignore
/// The definitions of all admin commands. The server rejects a command that is not defined here.
///
/// Code refers to a command by its key path, such as `\.userLock`.
package struct CommandCatalogue: Sendable {
    package static let shared = CommandCatalogue()

    package let status = AdminCommand<NoArguments, AdminValue>("status", .readCluster, .unaudited)

    package let userList = AdminCommand<UserListRequest, AdminValue>("user.list", .readUsers, .read)
    package let userShow = AdminCommand<NameRequest, AdminValue>("user.show", .readUsers, .read)
    package let userUnlock = AdminCommand<NameRequest, AdminValue>(
        "user.unlock", .supportUsers, .write)
    package let userResetPassword = AdminCommand<PasswordResetRequest, AccountResponse>(
        "user.reset-password", .supportUsers, .write, opens: .existing)
    package let userRecover = AdminCommand<NameRequest, AdminValue>(
        "user.recover", .supportUsers, .write, opens: .existing)
    package let userCreate = AdminCommand<UserCreateRequest, AccountResponse>(
        "user.create", .manageUsers, .write, audited: ["admin"], opens: .new)
    package let userInvite = AdminCommand<UserInviteRequest, InvitationResponse>(
        "user.invite", .manageUsers, .write, audited: ["admin"], opens: .new)
    package let userLink = AdminCommand<UserLinkRequest, AdminValue>(
        "user.link", .manageUsers, .write, audited: ["provider", "subject"], opens: .existing)
    package let userUnlink = AdminCommand<UserLinkRequest, AdminValue>(
        "user.unlink", .manageUsers, .write, audited: ["provider", "subject"])
    package let userLock = AdminCommand<NameRequest, AdminValue>("user.lock", .manageUsers, .write)
    package let userDeactivate = AdminCommand<UserDeactivateRequest, AdminValue>(
        "user.deactivate", .manageUsers, .write, audited: ["erase"],
        variant: .init(flag: "erase", action: .eraseUsers, audit: .write))

    package let ldapCheck = AdminCommand<NoArguments, LDAPResponse>("ldap.check", .readUsers, .read)
    package let ldapConfirm = AdminCommand<NoArguments, LDAPResponse>(
        "ldap.confirm", .manageUsers, .write)

    package let roleList = AdminCommand<NoArguments, AdminValue>("role.list", .readAccess, .read)
    package let roleAssign = AdminCommand<RoleAssignRequest, AdminValue>(
        "role.assign", .assignRoles, .write, audited: ["role"])

    package let accessExplain = AdminCommand<AccessExplainRequest, AdminValue>(
        "access.explain", .ownAccess, .unaudited)
    package let accessList = AdminCommand<NoArguments, AdminValue>(
        "access.list", .readAccess, .unaudited)
    package let accessChange = AdminCommand<AccessChangeRequest, AdminValue>(
        "access.change", .manageIPRules, .write, audited: ["role", "listener", "edit", "networks"])
    package let accessConfirm = AdminCommand<NoArguments, AdminValue>(
        "access.confirm", .manageIPRules, .write)

    package let approvalList = AdminCommand<NoArguments, AdminValue>(
        "approval.list", .readApprovals, .read)
    package let approvalShow = AdminCommand<IDRequest, AdminValue>(
        "approval.show", .readApprovals, .read)
    package let approvalApprove = AdminCommand<ApproveRequest, AdminValue>(
        "approval.approve", .decideApprovals, .write)
    package let approvalCancel = AdminCommand<IDRequest, AdminValue>(
        "approval.cancel", .decideApprovals, .write)

    package let auditList = AdminCommand<AuditListRequest, AdminValue>(
        "audit.list", .readAudit, .read)
    package let auditShow = AdminCommand<AuditShowRequest, AdminValue>(
        "audit.show", .readAudit, .read, audited: ["entry"])
    package let auditExport = AdminCommand<AuditPageRequest, AdminValue>(
        "audit.export", .readAudit, .read, audited: ["from", "identities"])
    package let auditStatus = AdminCommand<NoArguments, AdminValue>(
        "audit.status", .readAudit, .unaudited)
    package let auditWitness = AdminCommand<AuditPageRequest, AdminValue>(
        "audit.witness", .ownAccess, .unaudited)

    package let reportList = AdminCommand<NoArguments, AdminValue>(
        "report.list", .moderateRooms, .read)
    package let reportClose = AdminCommand<IDRequest, AdminValue>(
        "report.close", .moderateRooms, .write)

    package let mediaList = AdminCommand<NameRequest, AdminValue>(
        "media.list", .moderateRooms, .read)
    package let mediaQuarantine = AdminCommand<MediaQuarantineRequest, AdminValue>(
        "media.quarantine", .moderateRooms, .write, audited: ["release"])
    package let mediaPurge = AdminCommand<MediaPurgeRequest, AdminValue>(
        "media.purge", .moderateRooms, .write)

    package let keysStatus = AdminCommand<NoArguments, AdminValue>(
        "keys.status", .readCluster, .unaudited)
    package let keysRotate = AdminCommand<NoArguments, AdminValue>(
        "keys.rotate", .manageCluster, .write)
    package let keysShredRoom = AdminCommand<RoomRequest, AdminValue>(
        "keys.shred-room", .eraseRooms, .write)

    package let logVerify = AdminCommand<LogVerifyRequest, AdminValue>(
        "log.verify", .manageCluster, .unaudited)
    package let logDigest = AdminCommand<NoArguments, AdminValue>(
        "log.digest", .manageCluster, .unaudited)
    package let logInspect = AdminCommand<LogInspectRequest, AdminValue>(
        "log.inspect", .manageCluster, .unaudited)
    package let logAcceptLoss = AdminCommand<AcceptLossRequest, AdminValue>(
        "log.accept-loss", .exportData, .write, audited: ["loss_ids"])

    package let rebuild = AdminCommand<NoArguments, AdminValue>(
        "rebuild", .manageCluster, .unaudited)

    package let backupStatus = AdminCommand<NoArguments, AdminValue>(
        "backup.status", .readCluster, .unaudited)
    package let backupReport = AdminCommand<DrillRequest, DrillReportResponse>(
        "backup.report", .readCluster, .unaudited)
    package let backupSigner = AdminCommand<NoArguments, SignerResponse>(
        "backup.signer", .readCluster, .unaudited)
    package let backupDrill = AdminCommand<DrillRequest, AdminValue>(
        "backup.drill", .manageCluster, .write)
    package let backupStop = AdminCommand<BackupStopRequest, AdminValue>(
        "backup.stop", .stopBackups, .write)
    package let backupStart = AdminCommand<BackupStartRequest, AdminValue>(
        "backup.start", .exportData, .write)
    package let backupNoteDrill = AdminCommand<DrillResultRequest, AdminValue>(
        "backup.note-drill", .exportData, .write)

    package let messagesSample = AdminCommand<NoArguments, SampleResponse>(
        "messages.sample", .exportData, .unaudited)

    package let snapshotExport = AdminCommand<SnapshotRequest, AdminValue>(
        "snapshot.export", .exportData, .write, audited: ["to"])

    package let clusterStatus = AdminCommand<NoArguments, AdminValue>(
        "cluster.status", .readCluster, .unaudited)
    package let clusterShow = AdminCommand<NameRequest, AdminValue>(
        "cluster.show", .readCluster, .unaudited)
    package let clusterCanStop = AdminCommand<CanStopRequest, AdminValue>(
        "cluster.can-stop", .readCluster, .unaudited)
    package let clusterTokenList = AdminCommand<NoArguments, AdminValue>(
        "cluster.token.list", .readCluster, .unaudited)
    package let clusterTokenRevoke = AdminCommand<NameRequest, AdminValue>(
        "cluster.token.revoke", .manageCluster, .write)
    package let clusterAddress = AdminCommand<NodeAddressRequest, AdminValue>(
        "cluster.address", .manageCluster, .repair, audited: ["addresses"])
    package let clusterDrain = AdminCommand<NameRequest, AdminValue>(
        "cluster.drain", .manageCluster, .write)
    package let clusterUndrain = AdminCommand<NameRequest, AdminValue>(
        "cluster.undrain", .manageCluster, .write)
    package let clusterTransferLeadership = AdminCommand<NameRequest, AdminValue>(
        "cluster.transfer-leadership", .manageCluster, .write)
    package let clusterRemove = AdminCommand<NodeRemoveRequest, AdminValue>(
        "cluster.remove", .manageCluster, .write, audited: ["force"])
    package let clusterAdd = AdminCommand<NodeAddRequest, JoinTokenResponse>(
        "cluster.add", .exportData, .write, audited: ["address"])
    package let clusterRecover = AdminCommand<RecoverRequest, AdminValue>(
        "cluster.recover", .exportData, .unaudited,
        variant: .init(flag: "confirm", action: .exportData, audit: .repair))
}
