import AdminProtocol
import Configuration
import Homeserver

// swift-format-ignore
/// The definitions of all admin commands. The server rejects a command that is not defined here.
///
/// Code refers to a command by its key path, such as `\.userLock`.
package struct CommandCatalogue: Sendable {
    package static let shared = CommandCatalogue()

    package let status = AdminCommand<NoArguments, StatusResponse>(
        "status", .readCluster, .unaudited)
    package let doctor = AdminCommand<NoArguments, DoctorResponse>(
        "doctor", .readCluster, .unaudited)

    package let userList = AdminCommand<UserListRequest, UserListResponse>(
        "user.list", .readUsers, .read)
    package let userShow = AdminCommand<NameRequest, UserResponse>(
        "user.show", .readUsers, .read, about: [.user("name")])
    package let userUnlock = AdminCommand<NameRequest, UserLockResponse>(
        "user.unlock", .supportUsers, .atomicWrite, about: [.user("name")])
    package let userLogout = AdminCommand<UserLogoutRequest, UserLogoutResponse>(
        "user.logout", .supportUsers, .atomicWrite, about: [.user("name")], audited: ["device"])
    package let userResetPassword = AdminCommand<PasswordResetRequest, Approvable<AccountResponse>>(
        "user.reset-password", .supportUsers, .atomicWrite, about: [.user("name")],
        approval: .configured(.passwordReset), opens: .existing)
    package let userRecover = AdminCommand<NameRequest, Approvable<AccountRecoveryResponse>>(
        "user.recover", .supportUsers, .atomicWrite, about: [.user("name")],
        approval: .configured(.passwordReset), opens: .existing)
    package let userCreate = AdminCommand<UserCreateRequest, Approvable<AccountResponse>>(
        "user.create", .manageUsers, .atomicWrite, about: [.user("name")], audited: ["admin"],
        approval: .configured(.roleChange, flag: "admin"), opens: .new)
    package let userInvite = AdminCommand<UserInviteRequest, Approvable<InvitationResponse>>(
        "user.invite", .manageUsers, .atomicWrite, about: [.user("name")], audited: ["admin"],
        approval: .configured(.roleChange, flag: "admin"), opens: .new)
    package let userLink = AdminCommand<UserLinkRequest, Approvable<UserLinkResponse>>(
        "user.link", .manageUsers, .atomicWrite, about: [.user("name")],
        audited: ["provider", "subject"], approval: .configured(.passwordReset), opens: .existing)
    package let userUnlink = AdminCommand<UserLinkRequest, UserLinkResponse>(
        "user.unlink", .manageUsers, .atomicWrite, about: [.user("name")],
        audited: ["provider", "subject"])
    package let userLock = AdminCommand<NameRequest, UserLockResponse>(
        "user.lock", .manageUsers, .atomicWrite, about: [.user("name")])
    package let userSuspend = AdminCommand<NameRequest, UserSuspensionResponse>(
        "user.suspend", .manageUsers, .atomicWrite, about: [.user("name")])
    package let userUnsuspend = AdminCommand<NameRequest, UserSuspensionResponse>(
        "user.unsuspend", .manageUsers, .atomicWrite, about: [.user("name")])
    package let userDeactivate = AdminCommand<
        UserDeactivateRequest, Approvable<DeactivationResponse>
    >(
        "user.deactivate", .manageUsers, .atomicWrite, about: [.user("name")], audited: ["erase"],
        approval: .configured(.deactivation),
        variant: .init(flag: "erase", action: .eraseUsers, audit: .atomicWrite))

    package let invitationList = AdminCommand<NoArguments, InvitationListResponse>(
        "invitation.list", .readUsers, .read)
    package let invitationRevoke = AdminCommand<NameRequest, IDResponse>(
        "invitation.revoke", .manageUsers, .atomicWrite, about: [.user("name")])

    package let ldapCheck = AdminCommand<NoArguments, LDAPResponse>("ldap.check", .readUsers, .read)
    package let ldapConfirm = AdminCommand<NoArguments, LDAPResponse>(
        "ldap.confirm", .manageUsers, .write)

    package let roleList = AdminCommand<NoArguments, RoleListResponse>(
        "role.list", .readAccess, .read)
    package let roleAssign = AdminCommand<RoleAssignRequest, Approvable<RoleResponse>>(
        "role.assign", .assignRoles, .atomicWrite, about: [.user("name")], audited: ["role"],
        approval: .configured(.roleChange))

    package let tokenCreate = AdminCommand<ServiceTokenRequest, ServiceTokenResponse>(
        "token.create", .manageTokens, .atomicWrite, about: [.user("user")],
        audited: ["name", "role", "lifetime"])
    package let tokenList = AdminCommand<NoArguments, ServiceTokenListResponse>(
        "token.list", .manageTokens, .read)
    package let tokenRevoke = AdminCommand<IDRequest, IDResponse>(
        "token.revoke", .manageTokens, .atomicWrite, about: [.argument("id")])

    package let assistantAdd = AdminCommand<AssistantRequest, Approvable<AssistantResponse>>(
        "assistant.add", .manageIntegrations, .atomicWrite, about: [.argument("name")],
        audited: ["url", "model", "daily_requests", "timeout_seconds"],
        concealed: ["key", "instructions"], approval: .always)
    // At a hosted provider, the key and the model determine who receives the prompts.
    package let assistantSet = AdminCommand<AssistantRequest, Approvable<AssistantResponse>>(
        "assistant.set", .manageIntegrations, .atomicWrite, about: [.argument("name")],
        audited: ["model", "daily_requests", "timeout_seconds"], concealed: ["key", "instructions"],
        approval: .mandatory { ["model", "key", "instructions"].contains(where: $0.has) })

    package let integrationList = AdminCommand<NoArguments, IntegrationListResponse>(
        "integration.list", .readIntegrations, .read)
    package let integrationShow = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.show", .readIntegrations, .read, about: [.argument("name")])
    package let integrationPause = AdminCommand<NameRequest, IntegrationStateResponse>(
        "integration.pause", .stopIntegrations, .atomicWrite, about: [.argument("name")])
    package let integrationResume = AdminCommand<NameRequest, IntegrationStateResponse>(
        "integration.resume", .manageIntegrations, .atomicWrite, about: [.argument("name")])
    package let integrationSkip = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.skip", .manageIntegrations, .atomicWrite, about: [.argument("name")])
    package let integrationResend = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.resend", .manageIntegrations, .atomicWrite, about: [.argument("name")])
    package let integrationDiscard = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.discard", .manageIntegrations, .atomicWrite, about: [.argument("name")])
    package let integrationRemove = AdminCommand<NameRequest, IntegrationStateResponse>(
        "integration.remove", .manageIntegrations, .atomicWrite, about: [.argument("name")])
    package let appServicePreview = AdminCommand<AppServicePreviewRequest, AppServiceResponse>(
        "appservice.preview", .manageIntegrations, .unaudited)
    package let appServiceAdd = AdminCommand<AppServiceAddRequest, Approvable<AppServiceResponse>>(
        "appservice.add", .manageIntegrations, .atomicWrite, about: [.argument("name")],
        audited: ["broad", "reach"], approval: .mandatory { $0.flag("broad") })
    // The caller chooses the new tokens, and can therefore act as the service.
    package let appServiceRotate = AdminCommand<
        AppServiceRotateRequest, Approvable<IntegrationStateResponse>
    >(
        "appservice.rotate", .manageIntegrations, .atomicWrite, about: [.argument("name")],
        approval: .always)
    package let appServicePing = AdminCommand<NameRequest, AppServicePingResponse>(
        "appservice.ping", .readIntegrations, .unaudited, about: [.argument("name")])
    package let agentStop = AdminCommand<AgentsRequest, AgentsResponse>(
        "agent.stop", .stopIntegrations, .atomicWrite, audited: ["all"])
    package let agentRevoke = AdminCommand<AgentRevokeRequest, IDResponse>(
        "agent.revoke", .stopIntegrations, .atomicWrite, about: [.user("user")], audited: ["id"])
    package let agentResume = AdminCommand<AgentsRequest, AgentsResponse>(
        "agent.resume", .manageIntegrations, .atomicWrite, audited: ["all"])

    package let webhookAdd = AdminCommand<WebhookAddRequest, WebhookResponse>(
        "webhook.add", .manageIntegrations, .atomicWrite, about: [.argument("name")],
        audited: ["rooms", "allow_room_mention"])
    package let webhookRotate = AdminCommand<NameRequest, WebhookResponse>(
        "webhook.rotate", .manageIntegrations, .atomicWrite, about: [.argument("name")])

    package let accessExplain = AdminCommand<AccessExplainRequest, AccessExplainResponse>(
        "access.explain", .ownAccess, .unaudited)
    package let accessList = AdminCommand<NoArguments, AccessListResponse>(
        "access.list", .readAccess, .unaudited)
    package let accessChange = AdminCommand<AccessChangeRequest, AccessChangeResponse>(
        "access.change", .manageIPRules, .atomicWrite,
        audited: ["role", "listener", "edit", "networks"])
    package let accessConfirm = AdminCommand<NoArguments, AccessConfirmResponse>(
        "access.confirm", .manageIPRules, .atomicWrite)

    package let approvalList = AdminCommand<NoArguments, ApprovalListResponse>(
        "approval.list", .readApprovals, .read)
    package let approvalShow = AdminCommand<IDRequest, ApprovalResponse>(
        "approval.show", .readApprovals, .read, about: [.argument("id")])
    package let approvalApprove = AdminCommand<ApproveRequest, ApproveResponse>(
        "approval.approve", .decideApprovals, .atomicWrite, about: [.argument("id")])
    package let approvalCancel = AdminCommand<IDRequest, IDResponse>(
        "approval.cancel", .decideApprovals, .atomicWrite, about: [.argument("id")])

    package let auditList = AdminCommand<AuditListRequest, AuditListResponse>(
        "audit.list", .readAudit, .read, about: [.user("user")])
    package let auditShow = AdminCommand<AuditShowRequest, AuditEntryResponse>(
        "audit.show", .readAudit, .read, audited: ["entry"])
    package let auditExport = AdminCommand<AuditPageRequest, AuditPageResponse>(
        "audit.export", .readAudit, .read, audited: ["from", "identities"])
    package let auditStatus = AdminCommand<NoArguments, AuditStatusResponse>(
        "audit.status", .readAudit, .unaudited)
    package let auditWitness = AdminCommand<AuditPageRequest, AuditPageResponse>(
        "audit.witness", .ownAccess, .unaudited)

    package let detectionList = AdminCommand<DetectionListRequest, DetectionListResponse>(
        "detection.list", .readSecurity, .read)
    package let detectionDismiss = AdminCommand<IDRequest, IDResponse>(
        "detection.dismiss", .manageSecurity, .atomicWrite, audited: ["id"])

    package let reportList = AdminCommand<NoArguments, ReportListResponse>(
        "report.list", .moderateRooms, .read)
    package let reportClose = AdminCommand<IDRequest, IDResponse>(
        "report.close", .moderateRooms, .atomicWrite, about: [.argument("id")])

    package let roomList = AdminCommand<RoomListRequest, RoomListResponse>(
        "room.list", .moderateRooms, .read)
    package let roomShow = AdminCommand<RoomShowRequest, RoomDetailsResponse>(
        "room.show", .moderateRooms, .read, about: [.argument("room_id")])

    package let retentionStatus = AdminCommand<NoArguments, RetentionResponse>(
        "retention.status", .readCluster, .unaudited, about: [.fixed("retention")])
    package let retentionPreview = AdminCommand<RetentionRequest, RetentionResponse>(
        "retention.preview", .manageRetention, .unaudited, about: [.fixed("retention")])
    package let retentionSet = AdminCommand<RetentionRequest, Approvable<RetentionResponse>>(
        "retention.set", .manageRetention, .atomicWrite, about: [.fixed("retention")],
        audited: ["default_lifetime", "room_min", "room_max", "ignore_rooms", "shorten"],
        approval: .mandatory { $0.flag("shorten") })
    package let retentionResume = AdminCommand<NoArguments, RetentionResponse>(
        "retention.resume", .manageRetention, .atomicWrite, about: [.fixed("retention")])

    package let holdList = AdminCommand<NoArguments, LegalHoldListResponse>(
        "hold.list", .readHolds, .read)
    package let holdPlace = AdminCommand<RoomRequest, LegalHoldResponse>(
        "hold.place", .manageHolds, .atomicWrite, about: [.argument("room_id")])
    package let holdLift = AdminCommand<RoomRequest, LegalHoldResponse>(
        "hold.lift", .manageHolds, .atomicWrite, about: [.argument("room_id")])
    package let holdExport = AdminCommand<RoomRequest, Approvable<HoldExportResponse>>(
        "hold.export", .exportHolds, .write, about: [.argument("room_id")], approval: .always)
    /// It needs a ticket from `hold.export`, which is audited.
    package let holdRead = AdminCommand<HoldReadRequest, HoldReadResponse>(
        "hold.read", .manageHolds, .unaudited, about: [.argument("room_id")])

    package let mediaList = AdminCommand<NameRequest, MediaListResponse>(
        "media.list", .moderateRooms, .read, about: [.userFiles("name")])
    package let mediaQuarantine = AdminCommand<MediaQuarantineRequest, MediaQuarantineResponse>(
        "media.quarantine", .moderateRooms, .atomicWrite, about: [.argument("uri")],
        audited: ["release"])
    package let mediaPurge = AdminCommand<MediaPurgeRequest, Approvable<MediaPurgeResponse>>(
        "media.purge", .moderateRooms, .atomicWrite, about: [.userFiles("name"), .argument("uri")],
        approval: .configured(.mediaPurge))

    package let alertList = AdminCommand<NoArguments, AlertListResponse>(
        "alert.list", .readCluster, .unaudited)
    package let alertSilence = AdminCommand<AlertSilenceRequest, AlertSilenceResponse>(
        "alert.silence", .manageAlerts, .atomicWrite, audited: ["kind", "target", "duration"])
    package let alertUnsilence = AdminCommand<AlertUnsilenceRequest, AlertSilenceResponse>(
        "alert.unsilence", .manageAlerts, .atomicWrite, audited: ["kind", "target"])
    package let alertTest = AdminCommand<NoArguments, AlertResponse>(
        "alert.test", .manageAlerts, .write)

    package let keysStatus = AdminCommand<NoArguments, KeysStatusResponse>(
        "keys.status", .readCluster, .unaudited)
    package let keysRotateRoot = AdminCommand<RootKeyRotationRequest, RootKeyRotationResponse>(
        "keys.rotate-root", .exportData, .write)
    package let keysRotateJoinSecret = AdminCommand<NoArguments, JoinSecretResponse>(
        "keys.rotate-join-secret", .exportData, .write)
    package let keysRotate = AdminCommand<NoArguments, KeyRotationResponse>(
        "keys.rotate", .manageCluster, .write)
    package let keysRotateCluster = AdminCommand<
        ServerKeyRotationRequest, ServerKeyRotationResponse
    >("keys.rotate-cluster", .manageCluster, .write, audited: ["compromised"])
    package let keysShredRoom = AdminCommand<RoomRequest, Approvable<ShredRoomResponse>>(
        "keys.shred-room", .eraseRooms, .write, about: [.argument("room_id")])

    package let logVerify = AdminCommand<LogVerifyRequest, LogVerifyResponse>(
        "log.verify", .manageCluster, .unaudited)
    package let logDigest = AdminCommand<NoArguments, LogDigestResponse>(
        "log.digest", .manageCluster, .unaudited)
    package let logInspect = AdminCommand<LogInspectRequest, LogInspectResponse>(
        "log.inspect", .manageCluster, .unaudited)
    package let logAcceptLoss = AdminCommand<AcceptLossRequest, AcceptLossResponse>(
        "log.accept-loss", .exportData, .write, audited: ["loss_ids"])

    package let rebuild = AdminCommand<NoArguments, RebuildResponse>(
        "rebuild", .manageCluster, .unaudited)

    package let backupStatus = AdminCommand<NoArguments, BackupStatusResponse>(
        "backup.status", .readCluster, .unaudited)
    package let backupHistory = AdminCommand<NoArguments, DrillHistoryResponse>(
        "backup.history", .readCluster, .unaudited)
    package let backupReport = AdminCommand<DrillRequest, DrillReportResponse>(
        "backup.report", .readCluster, .unaudited, about: [.backupTarget("target")])
    package let backupSigner = AdminCommand<NoArguments, SignerResponse>(
        "backup.signer", .readCluster, .unaudited)
    package let backupDrill = AdminCommand<DrillRequest, DrillResponse>(
        "backup.drill", .manageCluster, .write, about: [.backupTarget("target")])
    package let backupStop = AdminCommand<BackupStopRequest, Approvable<BackupStopResponse>>(
        "backup.stop", .stopBackups, .write, about: [.backupTarget("target")],
        approval: .configured(.backupStop))
    package let backupPreview = AdminCommand<BackupKeepRequest, BackupKeepResponse>(
        "backup.preview", .stopBackups, .unaudited)
    package let backupKeep = AdminCommand<BackupKeepRequest, Approvable<BackupKeepResponse>>(
        "backup.keep", .stopBackups, .atomicWrite, about: [.fixed("backup-window")],
        audited: ["days", "shorten"], approval: .mandatory { $0.flag("shorten") })
    package let backupStart = AdminCommand<BackupStartRequest, BackupStartResponse>(
        "backup.start", .exportData, .write, about: [.backupTarget("target")])
    package let backupNoteDrill = AdminCommand<DrillResultRequest, DrillResponse>(
        "backup.note-drill", .exportData, .write, about: [.backupTarget("target")])

    package let messagesSample = AdminCommand<NoArguments, SampleResponse>(
        "messages.sample", .exportData, .unaudited)

    package let snapshotExport = AdminCommand<SnapshotRequest, SnapshotResponse>(
        "snapshot.export", .exportData, .write, about: [.argument("file")], audited: ["to"])

    package let clusterStatus = AdminCommand<ClusterStatusRequest, ClusterStatusResponse>(
        "cluster.status", .readCluster, .unaudited)
    package let settingsShow = AdminCommand<NoArguments, SettingsResponse>(
        "settings.show", .readCluster, .unaudited)
    package let historyShow = AdminCommand<NoArguments, HistoryResponse>(
        "history.show", .readCluster, .unaudited)
    package let clusterShow = AdminCommand<NameRequest, NodeResponse>(
        "cluster.show", .readCluster, .unaudited, about: [.node("name")])
    package let clusterCanStop = AdminCommand<CanStopRequest, CanStopResponse>(
        "cluster.can-stop", .readCluster, .unaudited, about: [.node("name")])
    package let clusterCheck = AdminCommand<NoArguments, NodeCheckResponse>(
        "cluster.check", .readCluster, .unaudited)
    package let clusterPlacement = AdminCommand<NoArguments, PlacementResponse>(
        "cluster.placement", .readCluster, .unaudited)
    package let clusterPlacementSet = AdminCommand<PlacementRequest, PlacementResponse>(
        "cluster.placement.set", .manageCluster, .write, audited: ["home_region", "survive"])
    package let clusterTokenList = AdminCommand<NoArguments, JoinTokenListResponse>(
        "cluster.token.list", .readCluster, .unaudited)
    package let clusterTokenRevoke = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.token.revoke", .manageCluster, .write, about: [.node("name")])
    package let clusterAddress = AdminCommand<NodeAddressRequest, NodeChangeResponse>(
        "cluster.address", .manageCluster, .repair, audited: ["addresses"])
    package let clusterDrain = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.drain", .manageCluster, .write, about: [.node("name")])
    package let clusterUndrain = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.undrain", .manageCluster, .write, about: [.node("name")])
    package let clusterTransferLeadership = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.transfer-leadership", .manageCluster, .write, about: [.node("name")])
    package let clusterFinalize = AdminCommand<FinalizeRequest, FinalizeResponse>(
        "cluster.finalize", .manageCluster, .write, audited: ["without_backup"])
    package let clusterRemove = AdminCommand<NodeRemoveRequest, Approvable<NodeChangeResponse>>(
        "cluster.remove", .manageCluster, .write, about: [.node("name")],
        audited: ["force", "compromised"], approval: .configured(.nodeRemoval))
    package let clusterAdd = AdminCommand<NodeAddRequest, JoinTokenResponse>(
        "cluster.add", .exportData, .write, about: [.node("name")], audited: ["address"])
    package let clusterRecover = AdminCommand<RecoverRequest, ClusterRecoverResponse>(
        "cluster.recover", .exportData, .unaudited,
        variant: .init(flag: "confirm", action: .exportData, audit: .repair))
}
