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
        "status", .readCluster, .unaudited, effect: .readOnly)
    package let doctor = AdminCommand<NoArguments, DoctorResponse>(
        "doctor", .readCluster, .unaudited, effect: .readOnly)

    package let userList = AdminCommand<UserListRequest, UserListResponse>(
        "user.list", .readUsers, .read, effect: .readOnly)
    package let userShow = AdminCommand<NameRequest, UserResponse>(
        "user.show", .readUsers, .read, effect: .readOnly, about: [.user("name")])
    package let userUnlock = AdminCommand<NameRequest, UserLockResponse>(
        "user.unlock", .supportUsers, .atomicWrite, effect: .nonDestructive, about: [.user("name")])
    package let userLogout = AdminCommand<UserLogoutRequest, UserLogoutResponse>(
        "user.logout", .supportUsers, .atomicWrite, effect: .nonDestructive, about: [.user("name")],
        audited: ["device"])
    package let userResetPassword = AdminCommand<PasswordResetRequest, Approvable<AccountResponse>>(
        "user.reset-password", .supportUsers, .atomicWrite, effect: .sensitive(.passwordReset),
        about: [.user("name")], opens: .existing)
    package let userRecover = AdminCommand<NameRequest, Approvable<AccountRecoveryResponse>>(
        "user.recover", .supportUsers, .atomicWrite, effect: .sensitive(.passwordReset),
        about: [.user("name")], opens: .existing)
    package let userCreate = AdminCommand<UserCreateRequest, Approvable<AccountResponse>>(
        "user.create", .manageUsers, .atomicWrite, effect: .sensitive(.roleChange, flag: "admin"),
        about: [.user("name")], audited: ["admin"], opens: .new)
    package let userInvite = AdminCommand<UserInviteRequest, Approvable<InvitationResponse>>(
        "user.invite", .manageUsers, .atomicWrite, effect: .sensitive(.roleChange, flag: "admin"),
        about: [.user("name")], audited: ["admin"], opens: .new)
    package let userLink = AdminCommand<UserLinkRequest, Approvable<UserLinkResponse>>(
        "user.link", .manageUsers, .atomicWrite, effect: .sensitive(.passwordReset),
        about: [.user("name")], audited: ["provider", "subject"], opens: .existing)
    package let userUnlink = AdminCommand<UserLinkRequest, UserLinkResponse>(
        "user.unlink", .manageUsers, .atomicWrite, effect: .nonDestructive, about: [.user("name")],
        audited: ["provider", "subject"])
    package let userLock = AdminCommand<NameRequest, UserLockResponse>(
        "user.lock", .manageUsers, .atomicWrite, effect: .nonDestructive, about: [.user("name")])
    package let userSuspend = AdminCommand<NameRequest, UserSuspensionResponse>(
        "user.suspend", .manageUsers, .atomicWrite, effect: .nonDestructive, about: [.user("name")])
    package let userUnsuspend = AdminCommand<NameRequest, UserSuspensionResponse>(
        "user.unsuspend", .manageUsers, .atomicWrite, effect: .nonDestructive,
        about: [.user("name")])
    package let userDeactivate = AdminCommand<
        UserDeactivateRequest, Approvable<DeactivationResponse>
    >(
        "user.deactivate", .manageUsers, .atomicWrite, effect: .sensitive(.deactivation),
        about: [.user("name")], audited: ["erase"],
        variant: .init(flag: "erase", action: .eraseUsers, audit: .atomicWrite))

    package let invitationList = AdminCommand<NoArguments, InvitationListResponse>(
        "invitation.list", .readUsers, .read, effect: .readOnly)
    package let invitationRevoke = AdminCommand<NameRequest, IDResponse>(
        "invitation.revoke", .manageUsers, .atomicWrite, effect: .nonDestructive,
        about: [.user("name")])

    package let ldapCheck = AdminCommand<NoArguments, LDAPResponse>(
        "ldap.check", .readUsers, .read, effect: .readOnly)
    package let ldapConfirm = AdminCommand<NoArguments, LDAPResponse>(
        "ldap.confirm", .manageUsers, .write, effect: .nonDestructive)

    package let roleList = AdminCommand<NoArguments, RoleListResponse>(
        "role.list", .readAccess, .read, effect: .readOnly)
    package let roleAssign = AdminCommand<RoleAssignRequest, Approvable<RoleResponse>>(
        "role.assign", .assignRoles, .atomicWrite, effect: .sensitive(.roleChange),
        about: [.user("name")], audited: ["role"])

    package let tokenCreate = AdminCommand<ServiceTokenRequest, ServiceTokenResponse>(
        "token.create", .manageTokens, .atomicWrite, effect: .nonDestructive,
        about: [.user("user")], audited: ["name", "role", "lifetime"])
    package let tokenList = AdminCommand<NoArguments, ServiceTokenListResponse>(
        "token.list", .manageTokens, .read, effect: .readOnly)
    package let tokenRevoke = AdminCommand<IDRequest, IDResponse>(
        "token.revoke", .manageTokens, .atomicWrite, effect: .nonDestructive,
        about: [.argument("id")])

    package let assistantAdd = AdminCommand<AssistantRequest, Approvable<AssistantResponse>>(
        "assistant.add", .manageIntegrations, .atomicWrite, effect: .disclosesContent(),
        about: [.argument("name")], audited: ["url", "model", "daily_requests", "timeout_seconds"],
        concealed: ["key", "instructions"])
    // At a hosted provider, the key and the model determine who receives the prompts.
    package let assistantSet = AdminCommand<AssistantRequest, Approvable<AssistantResponse>>(
        "assistant.set", .manageIntegrations, .atomicWrite,
        effect: .disclosesContent { ["model", "key", "instructions"].contains(where: $0.has) },
        about: [.argument("name")], audited: ["model", "daily_requests", "timeout_seconds"],
        concealed: ["key", "instructions"])

    package let integrationList = AdminCommand<NoArguments, IntegrationListResponse>(
        "integration.list", .readIntegrations, .read, effect: .readOnly)
    package let integrationShow = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.show", .readIntegrations, .read, effect: .readOnly, about: [.argument("name")])
    package let integrationPause = AdminCommand<NameRequest, IntegrationStateResponse>(
        "integration.pause", .stopIntegrations, .atomicWrite, effect: .nonDestructive,
        about: [.argument("name")])
    package let integrationResume = AdminCommand<NameRequest, IntegrationStateResponse>(
        "integration.resume", .manageIntegrations, .atomicWrite, effect: .nonDestructive,
        about: [.argument("name")])
    package let integrationSkip = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.skip", .manageIntegrations, .atomicWrite, effect: .nonDestructive,
        about: [.argument("name")])
    package let integrationResend = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.resend", .manageIntegrations, .atomicWrite, effect: .nonDestructive,
        about: [.argument("name")])
    package let integrationDiscard = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.discard", .manageIntegrations, .atomicWrite, effect: .nonDestructive,
        about: [.argument("name")])
    package let integrationRemove = AdminCommand<NameRequest, IntegrationStateResponse>(
        "integration.remove", .manageIntegrations, .atomicWrite, effect: .nonDestructive,
        about: [.argument("name")])
    package let appServicePreview = AdminCommand<AppServicePreviewRequest, AppServiceResponse>(
        "appservice.preview", .manageIntegrations, .unaudited, effect: .readOnly)
    package let appServiceAdd = AdminCommand<AppServiceAddRequest, Approvable<AppServiceResponse>>(
        "appservice.add", .manageIntegrations, .atomicWrite,
        effect: .disclosesContent { $0.flag("broad") }, about: [.argument("name")],
        audited: ["broad", "reach"], concealed: ["registration"])
    // The caller chooses the new tokens, and can therefore act as the service.
    package let appServiceRotate = AdminCommand<
        AppServiceRotateRequest, Approvable<IntegrationStateResponse>
    >(
        "appservice.rotate", .manageIntegrations, .atomicWrite, effect: .disclosesContent(),
        about: [.argument("name")], concealed: ["registration"])
    package let appServicePing = AdminCommand<NameRequest, AppServicePingResponse>(
        "appservice.ping", .readIntegrations, .unaudited, effect: .readOnly,
        about: [.argument("name")])
    package let agentStop = AdminCommand<AgentsRequest, AgentsResponse>(
        "agent.stop", .stopIntegrations, .atomicWrite, effect: .nonDestructive, audited: ["all"])
    package let agentRevoke = AdminCommand<AgentRevokeRequest, IDResponse>(
        "agent.revoke", .stopIntegrations, .atomicWrite, effect: .nonDestructive,
        about: [.user("user")], audited: ["id"])
    package let agentResume = AdminCommand<AgentsRequest, AgentsResponse>(
        "agent.resume", .manageIntegrations, .atomicWrite, effect: .nonDestructive,
        audited: ["all"])

    package let webhookAdd = AdminCommand<WebhookAddRequest, WebhookResponse>(
        "webhook.add", .manageIntegrations, .atomicWrite, effect: .nonDestructive,
        about: [.argument("name")], audited: ["rooms", "allow_room_mention"])
    package let webhookRotate = AdminCommand<NameRequest, WebhookResponse>(
        "webhook.rotate", .manageIntegrations, .atomicWrite, effect: .nonDestructive,
        about: [.argument("name")])

    package let accessExplain = AdminCommand<AccessExplainRequest, AccessExplainResponse>(
        "access.explain", .ownAccess, .unaudited, effect: .readOnly)
    package let accessList = AdminCommand<NoArguments, AccessListResponse>(
        "access.list", .readAccess, .unaudited, effect: .readOnly)
    package let accessChange = AdminCommand<AccessChangeRequest, AccessChangeResponse>(
        "access.change", .manageIPRules, .atomicWrite, effect: .nonDestructive,
        audited: ["role", "listener", "edit", "networks"])
    package let accessConfirm = AdminCommand<NoArguments, AccessConfirmResponse>(
        "access.confirm", .manageIPRules, .atomicWrite, effect: .nonDestructive)

    package let approvalList = AdminCommand<NoArguments, ApprovalListResponse>(
        "approval.list", .readApprovals, .read, effect: .readOnly)
    package let approvalShow = AdminCommand<IDRequest, ApprovalResponse>(
        "approval.show", .readApprovals, .read, effect: .readOnly, about: [.argument("id")])
    package let approvalApprove = AdminCommand<ApproveRequest, ApproveResponse>(
        "approval.approve", .decideApprovals, .atomicWrite, effect: .nonDestructive,
        about: [.argument("id")])
    package let approvalCancel = AdminCommand<IDRequest, IDResponse>(
        "approval.cancel", .decideApprovals, .atomicWrite, effect: .nonDestructive,
        about: [.argument("id")])

    package let auditList = AdminCommand<AuditListRequest, AuditListResponse>(
        "audit.list", .readAudit, .read, effect: .readOnly, about: [.user("user")])
    package let auditShow = AdminCommand<AuditShowRequest, AuditEntryResponse>(
        "audit.show", .readAudit, .read, effect: .readOnly, audited: ["entry"])
    package let auditExport = AdminCommand<AuditPageRequest, AuditPageResponse>(
        "audit.export", .readAudit, .read, effect: .readOnly, audited: ["from", "identities"])
    package let auditStatus = AdminCommand<NoArguments, AuditStatusResponse>(
        "audit.status", .readAudit, .unaudited, effect: .readOnly)
    package let auditWitness = AdminCommand<AuditPageRequest, AuditPageResponse>(
        "audit.witness", .ownAccess, .unaudited, effect: .readOnly)

    package let detectionList = AdminCommand<DetectionListRequest, DetectionListResponse>(
        "detection.list", .readSecurity, .read, effect: .readOnly)
    package let detectionDismiss = AdminCommand<IDRequest, IDResponse>(
        "detection.dismiss", .manageSecurity, .atomicWrite, effect: .nonDestructive,
        audited: ["id"])

    package let reportList = AdminCommand<NoArguments, ReportListResponse>(
        "report.list", .moderateRooms, .read, effect: .readOnly)
    package let reportClose = AdminCommand<IDRequest, IDResponse>(
        "report.close", .moderateRooms, .atomicWrite, effect: .nonDestructive,
        about: [.argument("id")])

    package let roomList = AdminCommand<RoomListRequest, RoomListResponse>(
        "room.list", .moderateRooms, .read, effect: .readOnly)
    package let roomShow = AdminCommand<RoomShowRequest, RoomDetailsResponse>(
        "room.show", .moderateRooms, .read, effect: .readOnly, about: [.argument("room_id")])

    package let retentionStatus = AdminCommand<NoArguments, RetentionResponse>(
        "retention.status", .readCluster, .unaudited, effect: .readOnly,
        about: [.fixed("retention")])
    package let retentionPreview = AdminCommand<RetentionRequest, RetentionResponse>(
        "retention.preview", .manageRetention, .unaudited, effect: .readOnly,
        about: [.fixed("retention")])
    package let retentionSet = AdminCommand<RetentionRequest, Approvable<RetentionResponse>>(
        "retention.set", .manageRetention, .atomicWrite,
        effect: .destroysContent { $0.flag("shorten") }, about: [.fixed("retention")],
        audited: ["default_lifetime", "room_min", "room_max", "ignore_rooms", "shorten"])
    package let retentionResume = AdminCommand<NoArguments, Approvable<RetentionResponse>>(
        "retention.resume", .manageRetention, .atomicWrite, effect: .destroysContent(),
        about: [.fixed("retention")])

    package let holdList = AdminCommand<NoArguments, LegalHoldListResponse>(
        "hold.list", .readHolds, .read, effect: .readOnly)
    package let holdPlace = AdminCommand<RoomRequest, LegalHoldResponse>(
        "hold.place", .manageHolds, .atomicWrite, effect: .nonDestructive,
        about: [.argument("room_id")])
    package let holdLift = AdminCommand<HoldLiftRequest, Approvable<LegalHoldResponse>>(
        "hold.lift", .manageHolds, .atomicWrite, effect: .destroysContent(),
        about: [.argument("room_id")], audited: ["with_replacements"])
    package let holdExport = AdminCommand<RoomRequest, Approvable<HoldExportResponse>>(
        "hold.export", .exportHolds, .write, effect: .disclosesContent(),
        about: [.argument("room_id")])
    /// It needs a ticket from `hold.export`, which needs approval.
    package let holdRead = AdminCommand<HoldReadRequest, HoldReadResponse>(
        "hold.read", .manageHolds, .read, effect: .readOnly, about: [.argument("room_id")],
        audited: ["from"])

    package let mediaList = AdminCommand<NameRequest, MediaListResponse>(
        "media.list", .moderateRooms, .read, effect: .readOnly, about: [.userFiles("name")])
    package let mediaQuarantine = AdminCommand<MediaQuarantineRequest, MediaQuarantineResponse>(
        "media.quarantine", .moderateRooms, .atomicWrite, effect: .nonDestructive,
        about: [.argument("uri")], audited: ["release"])
    package let mediaPurge = AdminCommand<MediaPurgeRequest, Approvable<MediaPurgeResponse>>(
        "media.purge", .moderateRooms, .atomicWrite, effect: .destroysContent(),
        about: [.userFiles("name"), .argument("uri")])

    package let alertList = AdminCommand<NoArguments, AlertListResponse>(
        "alert.list", .readCluster, .unaudited, effect: .readOnly)
    package let alertSilence = AdminCommand<AlertSilenceRequest, AlertSilenceResponse>(
        "alert.silence", .manageAlerts, .atomicWrite, effect: .nonDestructive,
        audited: ["kind", "target", "duration"])
    package let alertUnsilence = AdminCommand<AlertUnsilenceRequest, AlertSilenceResponse>(
        "alert.unsilence", .manageAlerts, .atomicWrite, effect: .nonDestructive,
        audited: ["kind", "target"])
    package let alertTest = AdminCommand<NoArguments, AlertResponse>(
        "alert.test", .manageAlerts, .write, effect: .nonDestructive)

    package let keysStatus = AdminCommand<NoArguments, KeysStatusResponse>(
        "keys.status", .readCluster, .unaudited, effect: .readOnly)
    package let keysRotateRoot = AdminCommand<RootKeyRotationRequest, RootKeyRotationResponse>(
        "keys.rotate-root", .exportData, .write, effect: .nonDestructive)
    package let keysRotateJoinSecret = AdminCommand<NoArguments, JoinSecretResponse>(
        "keys.rotate-join-secret", .exportData, .write, effect: .nonDestructive)
    package let keysRotate = AdminCommand<NoArguments, KeyRotationResponse>(
        "keys.rotate", .manageCluster, .write, effect: .nonDestructive)
    package let keysRotateCluster = AdminCommand<
        ServerKeyRotationRequest, ServerKeyRotationResponse
    >(
        "keys.rotate-cluster", .manageCluster, .write, effect: .nonDestructive,
        audited: ["compromised"],
        variant: .init(flag: "compromised", action: .exportData, audit: .write))
    package let keysShredRoom = AdminCommand<RoomRequest, Approvable<ShredRoomResponse>>(
        "keys.shred-room", .eraseRooms, .write, effect: .erasure, about: [.argument("room_id")])

    package let logVerify = AdminCommand<LogVerifyRequest, LogVerifyResponse>(
        "log.verify", .manageCluster, .unaudited, effect: .readOnly)
    package let logDigest = AdminCommand<NoArguments, LogDigestResponse>(
        "log.digest", .manageCluster, .unaudited, effect: .readOnly)
    package let logInspect = AdminCommand<LogInspectRequest, LogInspectResponse>(
        "log.inspect", .manageCluster, .unaudited, effect: .readOnly)
    package let logAcceptLoss = AdminCommand<AcceptLossRequest, AcceptLossResponse>(
        "log.accept-loss", .exportData, .write, effect: .destroysContent(), audited: ["loss_ids"])

    package let rebuild = AdminCommand<NoArguments, RebuildResponse>(
        "rebuild", .manageCluster, .unaudited, effect: .nonDestructive)

    package let backupStatus = AdminCommand<NoArguments, BackupStatusResponse>(
        "backup.status", .readCluster, .unaudited, effect: .readOnly)
    package let backupHistory = AdminCommand<NoArguments, DrillHistoryResponse>(
        "backup.history", .readCluster, .unaudited, effect: .readOnly)
    package let backupReport = AdminCommand<DrillRequest, DrillReportResponse>(
        "backup.report", .readCluster, .unaudited, effect: .readOnly,
        about: [.backupTarget("target")])
    package let backupWatch = AdminCommand<NoArguments, BackupStatusResponse>(
        "backup.watch", .manageCluster, .unaudited, effect: .readOnly)
    package let backupSigner = AdminCommand<NoArguments, SignerResponse>(
        "backup.signer", .readCluster, .unaudited, effect: .readOnly)
    package let backupDrill = AdminCommand<DrillRequest, DrillResponse>(
        "backup.drill", .manageCluster, .write, effect: .nonDestructive,
        about: [.backupTarget("target")])
    package let backupStop = AdminCommand<BackupStopRequest, Approvable<BackupStopResponse>>(
        "backup.stop", .stopBackups, .write, effect: .sensitive(.backupStop),
        about: [.backupTarget("target")])
    package let backupPreview = AdminCommand<BackupKeepRequest, BackupKeepResponse>(
        "backup.preview", .stopBackups, .unaudited, effect: .readOnly)
    package let backupKeep = AdminCommand<BackupKeepRequest, Approvable<BackupKeepResponse>>(
        "backup.keep", .stopBackups, .atomicWrite, effect: .destroysContent { $0.flag("shorten") },
        about: [.fixed("backup-window")], audited: ["days", "shorten"])
    package let backupStart = AdminCommand<BackupStartRequest, BackupStartResponse>(
        "backup.start", .exportData, .write, effect: .disclosesContent(),
        about: [.backupTarget("target")])
    package let backupNoteDrill = AdminCommand<DrillResultRequest, DrillResponse>(
        "backup.note-drill", .exportData, .write, effect: .nonDestructive,
        about: [.backupTarget("target")])

    package let messagesSample = AdminCommand<NoArguments, SampleResponse>(
        "messages.sample", .exportData, .unaudited, effect: .readOnly)

    package let snapshotExport = AdminCommand<SnapshotRequest, SnapshotResponse>(
        "snapshot.export", .exportData, .write, effect: .disclosesContent(),
        about: [.argument("file")], audited: ["to"])

    package let clusterStatus = AdminCommand<ClusterStatusRequest, ClusterStatusResponse>(
        "cluster.status", .readCluster, .unaudited, effect: .readOnly)
    package let settingsShow = AdminCommand<NoArguments, SettingsResponse>(
        "settings.show", .readCluster, .unaudited, effect: .readOnly)
    package let historyShow = AdminCommand<NoArguments, HistoryResponse>(
        "history.show", .readCluster, .unaudited, effect: .readOnly)
    package let clusterShow = AdminCommand<NameRequest, NodeResponse>(
        "cluster.show", .readCluster, .unaudited, effect: .readOnly, about: [.node("name")])
    package let clusterCanStop = AdminCommand<CanStopRequest, CanStopResponse>(
        "cluster.can-stop", .readCluster, .unaudited, effect: .readOnly, about: [.node("name")])
    package let clusterCheck = AdminCommand<NoArguments, NodeCheckResponse>(
        "cluster.check", .readCluster, .unaudited, effect: .readOnly)
    package let clusterPlacement = AdminCommand<NoArguments, PlacementResponse>(
        "cluster.placement", .readCluster, .unaudited, effect: .readOnly)
    package let clusterPlacementSet = AdminCommand<PlacementRequest, PlacementResponse>(
        "cluster.placement.set", .manageCluster, .write, effect: .nonDestructive,
        audited: ["home_region", "survive"])
    package let clusterTokenList = AdminCommand<NoArguments, JoinTokenListResponse>(
        "cluster.token.list", .readCluster, .unaudited, effect: .readOnly)
    package let clusterTokenRevoke = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.token.revoke", .manageCluster, .write, effect: .nonDestructive,
        about: [.node("name")])
    package let clusterAddress = AdminCommand<NodeAddressRequest, NodeChangeResponse>(
        "cluster.address", .manageCluster, .repair, effect: .nonDestructive, audited: ["addresses"])
    package let clusterDrain = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.drain", .manageCluster, .write, effect: .nonDestructive, about: [.node("name")])
    package let clusterUndrain = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.undrain", .manageCluster, .write, effect: .nonDestructive, about: [.node("name")])
    package let clusterTransferLeadership = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.transfer-leadership", .manageCluster, .write, effect: .nonDestructive,
        about: [.node("name")])
    package let clusterFinalize = AdminCommand<FinalizeRequest, FinalizeResponse>(
        "cluster.finalize", .manageCluster, .write, effect: .nonDestructive,
        audited: ["without_backup"])
    package let clusterRemove = AdminCommand<NodeRemoveRequest, Approvable<NodeChangeResponse>>(
        "cluster.remove", .manageCluster, .write,
        effect: .destroysContentIfForced(otherwise: .nodeRemoval),
        about: [.node("name")], audited: ["force", "compromised"],
        variant: .init(flag: "compromised", action: .exportData, audit: .write))
    package let clusterAdd = AdminCommand<NodeAddRequest, JoinTokenResponse>(
        "cluster.add", .exportData, .write, effect: .disclosesContent(), about: [.node("name")],
        audited: ["address"])
    package let clusterRecover = AdminCommand<RecoverRequest, ClusterRecoverResponse>(
        "cluster.recover", .exportData, .unaudited, effect: .destroysContent(),
        variant: .init(flag: "confirm", action: .exportData, audit: .repair))
}
