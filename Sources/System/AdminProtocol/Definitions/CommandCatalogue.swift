import Configuration
import Homeserver
import Localization
import MatrixModel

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
    package let pendingCount = AdminCommand<NoArguments, PendingCountResponse>(
        "pending.count", .ownAccess, .unaudited, effect: .readOnly)
    package let rolloutStatus = AdminCommand<NoArguments, RolloutResponse>(
        "rollout.status", .readUsers, .unaudited, effect: .readOnly)

    package let userList = AdminCommand<UserListRequest, UserListResponse>(
        "user.list", .readUsers, .read(Text("List users")), effect: .readOnly, worksDuringCut: true)
    package let userShow = AdminCommand<NameRequest, UserResponse>(
        "user.show", .readUsers, .read(Text("View user")), effect: .readOnly,
        about: [.user("name")], worksDuringCut: true)
    package let userUnlock = AdminCommand<NameRequest, UserLockResponse>(
        "user.unlock", .supportUsers, .atomicWrite(Text("Unlock account")), effect: .nonDestructive,
        about: [.user("name")], worksDuringCut: true)
    package let userLogout = AdminCommand<UserLogoutRequest, UserLogoutResponse>(
        "user.logout", .supportUsers, .atomicWrite(Text("Sign out user")), effect: .nonDestructive,
        about: [.user("name")], audited: ["device"])
    package let userResetPassword = AdminCommand<PasswordResetRequest, Approvable<AccountResponse>>(
        "user.reset-password", .supportUsers, .atomicWrite(Text("Reset password")),
        effect: .sensitive(.passwordReset), about: [.user("name")], opens: .existing)
    package let userRecoverPassword = AdminCommand<NameRequest, Approvable<ResetLinkResponse>>(
        "user.recover-password", .supportUsers, .write(Text("Reset forgotten password")),
        effect: .sensitive(.passwordReset), about: [.user("name")], opens: .existing)
    package let userRecoverMFA = AdminCommand<NameRequest, Approvable<ResetLinkResponse>>(
        "user.recover-mfa", .supportUsers, .write(Text("Replace lost second factor")),
        effect: .sensitive(.passwordReset), about: [.user("name")], opens: .existing)
    package let userRecover = AdminCommand<NameRequest, Approvable<AccountRecoveryResponse>>(
        "user.recover", .supportUsers, .atomicWrite(Text("Recover compromised account")),
        effect: .sensitive(.passwordReset), about: [.user("name")], opens: .existing)
    package let userCreate = AdminCommand<UserCreateRequest, Approvable<AccountResponse>>(
        "user.create", .manageUsers, .atomicWrite(Text("Create user")),
        effect: .sensitive(.roleChange, when: { $0.assignsRole }), about: [.user("name")],
        audited: ["admin", "role", "kind", "expires", "region"], opens: .new)
    package let userInvite = AdminCommand<UserInviteRequest, Approvable<InvitationResponse>>(
        "user.invite", .manageUsers, .atomicWrite(Text("Invite user")),
        effect: .sensitive(.roleChange, when: { $0.assignsRole }), about: [.user("name")],
        audited: ["admin", "role", "kind", "expires", "groups", "language", "region"],
        concealed: ["email"], opens: .new)
    package let userEdit = AdminCommand<UserEditRequest, Approvable<UserEditResponse>>(
        "user.edit", .manageUsers, .atomicWrite(Text("Edit user")),
        effect: .sensitive(.passwordReset, when: { $0.has("email") }), about: [.user("name")],
        audited: ["kind", "expires"], concealed: ["display_name", "email"], opens: .existing)
    package let userImport = AdminCommand<UserImportRequest, Approvable<UserImportResponse>>(
        "user.import", .manageUsers, .write(Text("Import users")),
        effect: .sensitive(.passwordReset, when: { $0.has("sign_in_changes") }),
        about: [.fixed("users")], audited: ["provider", "dry_run", "sign_in_changes"],
        concealed: ["csv"], opens: .existing, uploadBytesMax: UserImportRequest.encodedBytesMax)
    package let userSignInLinks = AdminCommand<SignInLinksRequest, Approvable<SignInLinksResponse>>(
        "user.sign-in-links", .manageUsers, .write(Text("Create sign-in links")),
        effect: .sensitive(.passwordReset), about: [.user("name"), .fixed("users")],
        audited: ["send", "resend", "language"], opens: .existing)
    package let userLink = AdminCommand<UserLinkRequest, Approvable<UserLinkResponse>>(
        "user.link", .manageUsers, .atomicWrite(Text("Link identity")),
        effect: .sensitive(.passwordReset), about: [.user("name")],
        audited: ["provider", "subject"], opens: .existing)
    package let userUnlink = AdminCommand<UserLinkRequest, UserLinkResponse>(
        "user.unlink", .manageUsers, .atomicWrite(Text("Unlink identity")), effect: .nonDestructive,
        about: [.user("name")], audited: ["provider", "subject"])
    package let userLock = AdminCommand<NameRequest, UserLockResponse>(
        "user.lock", .manageUsers, .atomicWrite(Text("Lock account")), effect: .nonDestructive,
        about: [.user("name")], worksDuringCut: true)
    package let userSuspend = AdminCommand<NameRequest, UserSuspensionResponse>(
        "user.suspend", .manageUsers, .atomicWrite(Text("Suspend account")),
        effect: .nonDestructive, about: [.user("name")])
    package let userUnsuspend = AdminCommand<NameRequest, UserSuspensionResponse>(
        "user.unsuspend", .manageUsers, .atomicWrite(Text("End suspension")),
        effect: .nonDestructive, about: [.user("name")])
    package let userDeactivate = AdminCommand<
        UserDeactivateRequest, Approvable<DeactivationResponse>
    >(
        "user.deactivate", .manageUsers, .atomicWrite(Text("Deactivate account")),
        effect: .sensitive(.deactivation), about: [.user("name")], audited: ["erase"],
        variant: .init(flag: "erase", action: .eraseUsers, audit: .atomicWrite))
    package let userReactivate = AdminCommand<NameRequest, AccountResponse>(
        "user.reactivate", .manageUsers, .atomicWrite(Text("Reactivate account")),
        effect: .nonDestructive, about: [.user("name")])

    package let invitationList = AdminCommand<NoArguments, InvitationListResponse>(
        "invitation.list", .readUsers, .read(Text("List invitations")), effect: .readOnly)
    package let emailStatus = AdminCommand<NoArguments, EmailStatusResponse>(
        "email.status", .readUsers, .read(Text("View email queue")), effect: .readOnly)
    package let invitationRevoke = AdminCommand<NameRequest, IDResponse>(
        "invitation.revoke", .manageUsers, .atomicWrite(Text("Revoke invitation")),
        effect: .nonDestructive, about: [.user("name")])

    package let groupList = AdminCommand<NoArguments, GroupListResponse>(
        "group.list", .readUsers, .read(Text("List groups")),
        effect: .readOnly)
    package let groupShow = AdminCommand<GroupShowRequest, GroupResponse>(
        "group.show", .readUsers, .read(Text("View group")),
        effect: .readOnly, about: [.argument("group")])
    package let groupStatus = AdminCommand<NoArguments, GroupStatusResponse>(
        "group.status", .readUsers, .read(Text("View pending room changes")),
        effect: .readOnly)
    package let groupCreate = AdminCommand<GroupRequest, GroupChangeResponse>(
        "group.create", .manageUsers, .atomicWrite(Text("Create group")),
        effect: .nonDestructive, about: [.argument("group")])
    package let groupRename = AdminCommand<GroupRenameRequest, GroupChangeResponse>(
        "group.rename", .manageUsers, .atomicWrite(Text("Rename group")),
        effect: .nonDestructive, about: [.argument("group")], audited: ["to"])
    package let groupDelete = AdminCommand<GroupRequest, GroupChangeResponse>(
        "group.delete", .manageUsers, .atomicWrite(Text("Delete group")),
        effect: .nonDestructive, about: [.argument("group")])
    package let groupAdd = AdminCommand<GroupMembersRequest, GroupChangeResponse>(
        "group.add", .manageUsers, .atomicWrite(Text("Add to group")),
        effect: .nonDestructive, about: [.argument("group")])
    package let groupRemove = AdminCommand<GroupMembersRequest, GroupChangeResponse>(
        "group.remove", .manageUsers, .atomicWrite(Text("Remove from group")),
        effect: .nonDestructive, about: [.argument("group")])
    package let groupPreview = AdminCommand<GroupLinkRequest, GroupPreviewResponse>(
        "group.preview", .manageRooms, .read(Text("Preview link")),
        effect: .readOnly, about: [.argument("room_id")])
    package let groupLink = AdminCommand<GroupLinkRequest, Approvable<GroupChangeResponse>>(
        "group.link", .manageRooms, .atomicWrite(Text("Link group to room")),
        effect: .grantsRoomAccess { ($0.arguments["power_level"]?.integer ?? 0) != 0 },
        about: [.argument("room_id")], audited: ["group", "power_level", "adopt"])
    package let groupUnlink = AdminCommand<GroupUnlinkRequest, GroupChangeResponse>(
        "group.unlink", .manageRooms, .atomicWrite(Text("Unlink room")),
        effect: .nonDestructive, about: [.argument("room_id")], audited: ["group"])
    package let groupDiscard = AdminCommand<NoArguments, GroupStatusResponse>(
        "group.discard", .manageUsers, .atomicWrite(Text("Discard SCIM locks")),
        effect: .nonDestructive)
    package let groupConfirm = AdminCommand<GroupConfirmRequest, GroupStatusResponse>(
        "group.confirm", .manageUsers, .atomicWrite(Text("Confirm removals")),
        effect: .nonDestructive, audited: ["count"])

    package let ldapCheck = AdminCommand<NoArguments, LDAPResponse>(
        "ldap.check", .readUsers, .read(Text("Check LDAP directory")), effect: .readOnly)
    package let ldapConfirm = AdminCommand<NoArguments, LDAPResponse>(
        "ldap.confirm", .manageUsers, .write(Text("Confirm missing LDAP users")),
        effect: .nonDestructive)

    package let roleList = AdminCommand<NoArguments, RoleListResponse>(
        "role.list", .readAccess, .read(Text("List roles")), effect: .readOnly)
    package let roleAssign = AdminCommand<RoleAssignRequest, Approvable<RoleResponse>>(
        "role.assign", .assignRoles, .atomicWrite(Text("Change role")),
        effect: .sensitive(.roleChange), about: [.user("name")], audited: ["role"])

    package let tokenCreate = AdminCommand<ServiceTokenRequest, ServiceTokenResponse>(
        "token.create", .manageTokens, .atomicWrite(Text("Create service token")),
        effect: .nonDestructive, about: [.user("user")], audited: ["name", "role", "lifetime"])
    package let tokenList = AdminCommand<NoArguments, ServiceTokenListResponse>(
        "token.list", .manageTokens, .read(Text("List service tokens")), effect: .readOnly)
    package let tokenRevoke = AdminCommand<IDRequest, IDResponse>(
        "token.revoke", .manageTokens, .atomicWrite(Text("Revoke service token")),
        effect: .nonDestructive, about: [.argument("id")])

    package let assistantAdd = AdminCommand<AssistantRequest, Approvable<AssistantResponse>>(
        "assistant.add", .manageIntegrations, .atomicWrite(Text("Add assistant")),
        effect: .disclosesContent(), about: [.argument("name")],
        audited: ["url", "model", "daily_requests", "timeout_seconds"],
        concealed: ["key", "instructions"])
    // At a hosted provider, the key and the model determine who receives the prompts.
    package let assistantSet = AdminCommand<AssistantRequest, Approvable<AssistantResponse>>(
        "assistant.set", .manageIntegrations, .atomicWrite(Text("Change assistant")),
        effect: .disclosesContent { ["model", "key", "instructions"].contains(where: $0.has) },
        about: [.argument("name")], audited: ["model", "daily_requests", "timeout_seconds"],
        concealed: ["key", "instructions"])

    package let integrationList = AdminCommand<NoArguments, IntegrationListResponse>(
        "integration.list", .readIntegrations, .read(Text("View integrations")), effect: .readOnly)
    package let integrationShow = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.show", .readIntegrations, .read(Text("View integrations")), effect: .readOnly,
        about: [.argument("name")])
    package let integrationPause = AdminCommand<NameRequest, IntegrationStateResponse>(
        "integration.pause", .stopIntegrations, .atomicWrite(Text("Pause integration")),
        effect: .nonDestructive, about: [.argument("name")])
    package let integrationResume = AdminCommand<NameRequest, IntegrationStateResponse>(
        "integration.resume", .manageIntegrations, .atomicWrite(Text("Resume integration")),
        effect: .nonDestructive, about: [.argument("name")])
    package let integrationSkip = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.skip", .manageIntegrations, .atomicWrite(Text("Skip failing events")),
        effect: .nonDestructive, about: [.argument("name")])
    package let integrationResend = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.resend", .manageIntegrations, .atomicWrite(Text("Resend events")),
        effect: .nonDestructive, about: [.argument("name")])
    package let integrationDiscard = AdminCommand<NameRequest, IntegrationResponse>(
        "integration.discard", .manageIntegrations, .atomicWrite(Text("Discard events")),
        effect: .nonDestructive, about: [.argument("name")])
    package let integrationRemove = AdminCommand<NameRequest, IntegrationStateResponse>(
        "integration.remove", .manageIntegrations, .atomicWrite(Text("Remove integration")),
        effect: .nonDestructive, about: [.argument("name")])
    package let appServicePreview = AdminCommand<AppServicePreviewRequest, AppServiceResponse>(
        "appservice.preview", .manageIntegrations, .unaudited, effect: .readOnly)
    package let appServiceAdd = AdminCommand<AppServiceRequest, Approvable<AppServiceResponse>>(
        "appservice.add", .manageIntegrations, .atomicWrite(Text("Add application service")),
        effect: .disclosesContent { $0.flag("broad") }, about: [.argument("name")],
        audited: ["broad", "reach"], concealed: ["registration"])
    package let appServiceUpdate = AdminCommand<AppServiceRequest, Approvable<AppServiceResponse>>(
        "appservice.update", .manageIntegrations, .atomicWrite(Text("Update application service")),
        effect: .disclosesContent { $0.flag("broad") }, about: [.argument("name")],
        audited: ["broad", "reach"], concealed: ["registration"])
    // The caller chooses the new tokens, and can therefore act as the service.
    package let appServiceRotate = AdminCommand<
        AppServiceRotateRequest, Approvable<IntegrationStateResponse>
    >(
        "appservice.rotate", .manageIntegrations, .atomicWrite(Text("Rotate service tokens")),
        effect: .disclosesContent(), about: [.argument("name")], concealed: ["registration"])
    package let appServicePing = AdminCommand<NameRequest, AppServicePingResponse>(
        "appservice.ping", .readIntegrations, .unaudited, effect: .readOnly,
        about: [.argument("name")])
    package let agentStop = AdminCommand<AgentsRequest, AgentsResponse>(
        "agent.stop", .stopIntegrations, .atomicWrite(Text("Stop all agents")),
        effect: .nonDestructive, audited: ["all"])
    package let agentRevoke = AdminCommand<AgentRevokeRequest, IDResponse>(
        "agent.revoke", .stopIntegrations, .atomicWrite(Text("Revoke agent access")),
        effect: .nonDestructive, about: [.user("user")], audited: ["id"])
    package let agentResume = AdminCommand<AgentsRequest, AgentsResponse>(
        "agent.resume", .manageIntegrations, .atomicWrite(Text("Resume agents")),
        effect: .nonDestructive, audited: ["all"])

    package let webhookAdd = AdminCommand<WebhookAddRequest, WebhookResponse>(
        "webhook.add", .manageIntegrations, .atomicWrite(Text("Add webhook")),
        effect: .nonDestructive, about: [.argument("name")],
        audited: ["rooms", "allow_room_mention"])
    // A member's invitation approves a new webhook. A change redirects messages without one.
    package let webhookUpdate = AdminCommand<WebhookUpdateRequest, Approvable<WebhookResponse>>(
        "webhook.update", .manageIntegrations, .atomicWrite(Text("Change webhook")),
        effect: .disclosesContent { $0.has("rooms") || $0.has("url") }, about: [.argument("name")],
        audited: ["rooms", "allow_room_mention"], concealed: ["url"])
    package let webhookRotate = AdminCommand<NameRequest, Approvable<WebhookResponse>>(
        "webhook.rotate", .manageIntegrations, .atomicWrite(Text("Rotate webhook secret")),
        effect: .grantsRoomAccess(), about: [.argument("name")])

    package let accessExplain = AdminCommand<AccessExplainRequest, AccessExplainResponse>(
        "access.explain", .ownAccess, .unaudited, effect: .readOnly)
    package let accessList = AdminCommand<NoArguments, AccessListResponse>(
        "access.list", .readAccess, .unaudited, effect: .readOnly)
    package let accessChange = AdminCommand<AccessChangeRequest, AccessChangeResponse>(
        "access.change", .manageIPRules, .atomicWrite(Text("Change IP rules")),
        effect: .nonDestructive, audited: ["role", "listener", "edit", "networks"])
    package let accessConfirm = AdminCommand<NoArguments, AccessConfirmResponse>(
        "access.confirm", .manageIPRules, .atomicWrite(Text("Confirm IP rules")),
        effect: .nonDestructive)

    package let approvalList = AdminCommand<NoArguments, ApprovalListResponse>(
        "approval.list", .readApprovals, .read(Text("View approvals")), effect: .readOnly)
    package let approvalShow = AdminCommand<IDRequest, ApprovalResponse>(
        "approval.show", .readApprovals, .read(Text("View approvals")), effect: .readOnly,
        about: [.argument("id")])
    package let approvalApprove = AdminCommand<ApproveRequest, ApproveResponse>(
        "approval.approve", .decideApprovals, .atomicWrite(Text("Approve request")),
        effect: .nonDestructive, about: [.argument("id")])
    package let approvalCancel = AdminCommand<IDRequest, IDResponse>(
        "approval.cancel", .decideApprovals, .atomicWrite(Text("Reject request")),
        effect: .nonDestructive, about: [.argument("id")])

    package let auditList = AdminCommand<AuditListRequest, AuditListResponse>(
        "audit.list", .readAudit, .read(Text("View audit log")), effect: .readOnly,
        about: [.user("user")])
    package let auditShow = AdminCommand<AuditShowRequest, AuditEntryResponse>(
        "audit.show", .readAudit, .read(Text("View audit log")), effect: .readOnly,
        audited: ["entry"])
    package let auditExport = AdminCommand<AuditPageRequest, AuditPageResponse>(
        "audit.export", .readAudit, .read(Text("Export audit log")), effect: .readOnly,
        audited: ["from", "identities"])
    package let auditStatus = AdminCommand<NoArguments, AuditStatusResponse>(
        "audit.status", .readAudit, .unaudited, effect: .readOnly)
    package let auditKeep = AdminCommand<AuditKeepRequest, Approvable<AuditKeepResponse>>(
        "audit.keep", .manageAudit, .write(Text("Change audit log retention")),
        effect: .destroysContent { $0.flag("shorten") }, about: [.fixed("audit-retention")],
        audited: ["period", "shorten"])
    package let auditWitness = AdminCommand<AuditPageRequest, AuditPageResponse>(
        "audit.witness", .ownAccess, .unaudited, effect: .readOnly)

    package let detectionList = AdminCommand<DetectionListRequest, DetectionListResponse>(
        "detection.list", .readSecurity, .read(Text("List detections")), effect: .readOnly)
    package let detectionDismiss = AdminCommand<IDRequest, IDResponse>(
        "detection.dismiss", .manageSecurity, .atomicWrite(Text("Dismiss detection")),
        effect: .nonDestructive, audited: ["id"])

    package let reportList = AdminCommand<NoArguments, ReportListResponse>(
        "report.list", .moderateRooms, .read(Text("List abuse reports")), effect: .readOnly)
    package let reportClose = AdminCommand<IDRequest, IDResponse>(
        "report.close", .moderateRooms, .atomicWrite(Text("Close abuse report")),
        effect: .nonDestructive, about: [.argument("id")])
    /// A report cannot replace the approval, because the moderator may control the reporter.
    package let reportRedact = AdminCommand<IDRequest, Approvable<IDResponse>>(
        "report.redact", .moderateRooms, .atomicWrite(Text("Delete reported message")),
        effect: .destroysContent(), about: [.argument("id")])

    package let roomCreate = AdminCommand<RoomCreateRequest, NamedRoom>(
        "room.create", .manageRooms, .atomicWrite(Text("Create room")), effect: .nonDestructive,
        about: [.argument("name")], audited: ["public", "space", "parent", "administrator"])
    package let roomAppoint = AdminCommand<RoomAppointRequest, Approvable<NamedRoom>>(
        "room.appoint", .manageRooms, .atomicWrite(Text("Appoint administrator")),
        effect: .grantsRoomAccess { _ in true }, about: [.argument("room_id")], audited: ["user"])
    package let roomAddMember = AdminCommand<RoomMembersRequest, Approvable<NamedRoom>>(
        "room.add-member", .manageRooms, .atomicWrite(Text("Add to room")),
        effect: .grantsRoomAccess(), about: [.argument("room_id")], audited: ["users"])
    package let roomRemoveMember = AdminCommand<RoomMembersRequest, NamedRoom>(
        "room.remove-member", .manageRooms, .atomicWrite(Text("Remove from room")),
        effect: .nonDestructive, about: [.argument("room_id")], audited: ["users"])
    package let roomArchive = AdminCommand<RoomRequest, NamedRoom>(
        "room.archive", .manageRooms, .atomicWrite(Text("Archive room")), effect: .nonDestructive,
        about: [.argument("room_id")])
    package let roomUnarchive = AdminCommand<RoomRequest, NamedRoom>(
        "room.unarchive", .manageRooms, .atomicWrite(Text("Unarchive room")),
        effect: .nonDestructive, about: [.argument("room_id")])
    package let roomReleaseAlias = AdminCommand<RoomAliasRequest, NamedRoom>(
        "room.release-alias", .manageRooms, .atomicWrite(Text("Release address")),
        effect: .nonDestructive, about: [.argument("alias")])
    package let roomNeedingSuccessor = AdminCommand<NameRequest, NamedRoomsResponse>(
        "room.needing-successor", .moderateRooms, .read(Text("List rooms")), effect: .readOnly,
        about: [.user("name")])

    package let roomList = AdminCommand<RoomListRequest, RoomListResponse>(
        "room.list", .moderateRooms, .read(Text("List rooms")), effect: .readOnly)
    package let roomShow = AdminCommand<RoomShowRequest, RoomDetailsResponse>(
        "room.show", .moderateRooms, .read(Text("View room")), effect: .readOnly,
        about: [.argument("room_id")])

    package let retentionStatus = AdminCommand<NoArguments, RetentionResponse>(
        "retention.status", .readCluster, .unaudited, effect: .readOnly,
        about: [.fixed("retention")])
    package let retentionPreview = AdminCommand<RetentionRequest, RetentionResponse>(
        "retention.preview", .manageRetention, .unaudited, effect: .readOnly,
        about: [.fixed("retention")])
    package let retentionSet = AdminCommand<RetentionRequest, Approvable<RetentionResponse>>(
        "retention.set", .manageRetention, .atomicWrite(Text("Change retention")),
        effect: .destroysContent { $0.flag("shorten") }, about: [.fixed("retention")],
        audited: ["default_lifetime", "room_min", "room_max", "ignore_rooms", "shorten"])
    package let retentionResume = AdminCommand<NoArguments, Approvable<RetentionResponse>>(
        "retention.resume", .manageRetention, .atomicWrite(Text("Resume expiry")),
        effect: .destroysContent(), about: [.fixed("retention")])

    package let policyList = AdminCommand<NoArguments, PolicyListResponse>(
        "policy.list", .readCluster, .unaudited, effect: .readOnly)
    package let policySet = AdminCommand<PolicySetRequest, PolicyResponse>(
        "policy.set", .managePolicies, .atomicWrite(Text("Change policy")), effect: .nonDestructive,
        about: [.argument("name")], audited: ["value"], concealed: ["image"],
        uploadBytesMax: 1 << 20)
    package let policyReset = AdminCommand<NameRequest, PolicyResponse>(
        "policy.reset", .managePolicies, .atomicWrite(Text("Reset policy")),
        effect: .nonDestructive, about: [.argument("name")])

    package let holdList = AdminCommand<NoArguments, LegalHoldListResponse>(
        "hold.list", .readHolds, .read(Text("List legal holds")), effect: .readOnly)
    package let holdPlace = AdminCommand<RoomRequest, LegalHoldResponse>(
        "hold.place", .manageHolds, .atomicWrite(Text("Place legal hold")), effect: .nonDestructive,
        about: [.argument("room_id")])
    package let holdLift = AdminCommand<HoldLiftRequest, Approvable<LegalHoldResponse>>(
        "hold.lift", .manageHolds, .atomicWrite(Text("Lift legal hold")),
        effect: .destroysContent(), about: [.argument("room_id")], audited: ["with_replacements"])
    package let holdExport = AdminCommand<RoomRequest, Approvable<HoldExportResponse>>(
        "hold.export", .exportHolds, .write(Text("Export held room")), effect: .disclosesContent(),
        about: [.argument("room_id")])
    /// It needs a ticket from `hold.export`, which needs approval.
    package let holdRead = AdminCommand<HoldReadRequest, HoldReadResponse>(
        "hold.read", .manageHolds, .read(Text("Read held content")), effect: .readOnly,
        about: [.argument("room_id")], audited: ["from"])

    package let mediaList = AdminCommand<NameRequest, MediaListResponse>(
        "media.list", .moderateRooms, .read(Text("List files")), effect: .readOnly,
        about: [.userFiles("name")])
    package let mediaQuarantine = AdminCommand<MediaQuarantineRequest, MediaQuarantineResponse>(
        "media.quarantine", .moderateRooms, .atomicWrite(Text("Change file quarantine")),
        effect: .nonDestructive, about: [.argument("uri")], audited: ["release"])
    package let mediaPurge = AdminCommand<MediaPurgeRequest, Approvable<MediaPurgeResponse>>(
        "media.purge", .moderateRooms, .atomicWrite(Text("Delete files")),
        effect: .destroysContent(), about: [.userFiles("name"), .argument("uri")])
    package let mediaStoreStatus = AdminCommand<NoArguments, MediaStoreStatus>(
        "media.store.status", .readCluster, .unaudited, effect: .readOnly)
    package let mediaStoreAdd = AdminCommand<MediaStoreAddRequest, MediaStoreStatus>(
        "media.store.add", .exportData, .write(Text("Add media store")),
        effect: .disclosesContent(), about: [.backupTarget("target")], audited: ["cache_bytes"])
    package let mediaStoreRemove = AdminCommand<MediaStoreRemoveRequest, MediaStoreStatus>(
        "media.store.remove", .exportData, .write(Text("Remove media store")),
        effect: .destroysContent { $0.flag("force") }, audited: ["force"])
    package let mediaStoreRepair = AdminCommand<NoArguments, MediaStoreRepairResponse>(
        "media.store.repair", .manageCluster, .write(Text("Repair media store")),
        effect: .nonDestructive)

    package let emailTest = AdminCommand<EmailTestRequest, EmailTestResponse>(
        "email.test", .manageAlerts, .write(Text("Send test email")), effect: .nonDestructive,
        about: [.argument("address")])

    package let alertList = AdminCommand<NoArguments, AlertListResponse>(
        "alert.list", .readCluster, .unaudited, effect: .readOnly)
    package let alertSilence = AdminCommand<AlertSilenceRequest, AlertSilenceResponse>(
        "alert.silence", .manageAlerts, .atomicWrite(Text("Silence alert")),
        effect: .nonDestructive, audited: ["kind", "target", "duration"])
    package let alertUnsilence = AdminCommand<AlertUnsilenceRequest, AlertSilenceResponse>(
        "alert.unsilence", .manageAlerts, .atomicWrite(Text("End silence")),
        effect: .nonDestructive, audited: ["kind", "target"])
    package let alertTest = AdminCommand<NoArguments, AlertResponse>(
        "alert.test", .manageAlerts, .write(Text("Send test alert")), effect: .nonDestructive)

    package let keysStatus = AdminCommand<NoArguments, KeysStatusResponse>(
        "keys.status", .readCluster, .unaudited, effect: .readOnly)
    package let keysRotateRoot = AdminCommand<RootKeyRotationRequest, RootKeyRotationResponse>(
        "keys.rotate-root", .exportData, .write(Text("Rotate root key")), effect: .nonDestructive)
    package let keysRotateJoinSecret = AdminCommand<NoArguments, JoinSecretResponse>(
        "keys.rotate-join-secret", .exportData, .write(Text("Create join secret")),
        effect: .nonDestructive)
    package let keysRotate = AdminCommand<NoArguments, KeyRotationResponse>(
        "keys.rotate", .manageCluster, .write(Text("Rotate key")), effect: .nonDestructive)
    package let keysRotateCluster = AdminCommand<
        ServerKeyRotationRequest, ServerKeyRotationResponse
    >(
        "keys.rotate-cluster", .manageCluster, .write(Text("Rotate server keys")),
        effect: .nonDestructive, audited: ["compromised"],
        variant: .init(flag: "compromised", action: .exportData, audit: .write))
    package let keysShredRoom = AdminCommand<RoomRequest, Approvable<ShredRoomResponse>>(
        "keys.shred-room", .eraseRooms, .write(Text("Erase room")), effect: .erasure,
        about: [.argument("room_id")])

    package let logVerify = AdminCommand<LogVerifyRequest, LogVerifyResponse>(
        "log.verify", .manageCluster, .unaudited, effect: .readOnly)
    package let logDigest = AdminCommand<NoArguments, LogDigestResponse>(
        "log.digest", .manageCluster, .unaudited, effect: .readOnly)
    package let logInspect = AdminCommand<LogInspectRequest, LogInspectResponse>(
        "log.inspect", .manageCluster, .unaudited, effect: .readOnly)
    package let logAcceptLoss = AdminCommand<AcceptLossRequest, AcceptLossResponse>(
        "log.accept-loss", .exportData, .write(Text("Accept loss of log entries")),
        effect: .destroysContent(), audited: ["loss_ids", "keep_sessions"])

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
        "backup.drill", .manageCluster, .write(Text("Run restore drill")), effect: .nonDestructive,
        about: [.backupTarget("target")])
    package let backupStop = AdminCommand<BackupStopRequest, Approvable<BackupStopResponse>>(
        "backup.stop", .stopBackups, .write(Text("Stop backups")), effect: .sensitive(.backupStop),
        about: [.backupTarget("target")])
    package let backupPreview = AdminCommand<BackupKeepRequest, BackupKeepResponse>(
        "backup.preview", .stopBackups, .unaudited, effect: .readOnly)
    package let backupKeep = AdminCommand<BackupKeepRequest, Approvable<BackupKeepResponse>>(
        "backup.keep", .stopBackups, .atomicWrite(Text("Change backup period")),
        effect: .destroysContent { $0.flag("shorten") }, about: [.fixed("backup-window")],
        audited: ["days", "shorten"])
    package let backupStart = AdminCommand<BackupStartRequest, BackupStartResponse>(
        "backup.start", .exportData, .write(Text("Start backups")), effect: .disclosesContent(),
        about: [.backupTarget("target")])
    package let backupFetchFiles = AdminCommand<FetchFilesRequest, FetchFilesResponse>(
        "backup.fetch-files", .exportData, .write(Text("Change the source of restored files")),
        effect: .nonDestructive)
    package let backupNoteDrill = AdminCommand<DrillResultRequest, DrillResponse>(
        "backup.note-drill", .exportData, .write(Text("Run restore drill")),
        effect: .nonDestructive, about: [.backupTarget("target")])

    package let messagesSample = AdminCommand<NoArguments, SampleResponse>(
        "messages.sample", .exportData, .unaudited, effect: .readOnly)

    package let snapshotExport = AdminCommand<SnapshotRequest, SnapshotResponse>(
        "snapshot.export", .exportData, .write(Text("Export snapshot")),
        effect: .disclosesContent(), about: [.argument("file")], audited: ["to"])
    package let archiveImport = AdminCommand<ImportRequest, ImportResponse>(
        "archive.import", .exportData, .write(Text("Import archive")), effect: .nonDestructive,
        about: [.user("owner")], audited: ["check", "rehearsal"])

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
    package let clusterStopLease = AdminCommand<StopLeaseRequest, CanStopResponse>(
        "cluster.stop-lease", .manageCluster, .atomicWrite(Text("Reserve node restart")),
        effect: .nonDestructive, about: [.node("name")], audited: ["keep"])
    package let clusterReleaseLease = AdminCommand<ReleaseLeaseRequest, ReleaseLeaseResponse>(
        "cluster.release-lease", .manageCluster, .atomicWrite(Text("End restart reservation")),
        effect: .nonDestructive, about: [.node("name")])
    package let clusterCheck = AdminCommand<NoArguments, NodeCheckResponse>(
        "cluster.check", .readCluster, .unaudited, effect: .readOnly)
    package let clusterPlacement = AdminCommand<NoArguments, PlacementResponse>(
        "cluster.placement", .readCluster, .unaudited, effect: .readOnly)
    package let clusterPlacementSet = AdminCommand<PlacementRequest, PlacementResponse>(
        "cluster.placement.set", .manageCluster, .write(Text("Change placement policy")),
        effect: .nonDestructive, audited: ["home_region", "survive"])
    package let clusterTokenList = AdminCommand<NoArguments, JoinTokenListResponse>(
        "cluster.token.list", .readCluster, .unaudited, effect: .readOnly)
    package let clusterTokenRevoke = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.token.revoke", .manageCluster, .write(Text("Revoke join token")),
        effect: .nonDestructive, about: [.node("name")])
    package let clusterAddress = AdminCommand<NodeAddressRequest, NodeChangeResponse>(
        "cluster.address", .manageCluster, .repair(Text("Change node address")),
        effect: .nonDestructive, audited: ["addresses"])
    package let clusterDrain = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.drain", .manageCluster, .write(Text("Drain node")), effect: .nonDestructive,
        about: [.node("name")])
    package let clusterUndrain = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.undrain", .manageCluster, .write(Text("Return node to service")),
        effect: .nonDestructive, about: [.node("name")])
    package let clusterTransferLeadership = AdminCommand<NameRequest, NodeChangeResponse>(
        "cluster.transfer-leadership", .manageCluster, .write(Text("Transfer leadership")),
        effect: .nonDestructive, about: [.node("name")])
    package let clusterFinalize = AdminCommand<FinalizeRequest, FinalizeResponse>(
        "cluster.finalize", .manageCluster, .write(Text("Finalize upgrade")),
        effect: .nonDestructive, audited: ["without_backup"])
    package let clusterRemove = AdminCommand<NodeRemoveRequest, Approvable<NodeChangeResponse>>(
        "cluster.remove", .manageCluster, .write(Text("Remove node")),
        effect: .destroysContentIfForced(otherwise: .nodeRemoval), about: [.node("name")],
        audited: ["force", "compromised", "single_node"],
        variant: .init(flag: "compromised", action: .exportData, audit: .write))
    package let clusterAdd = AdminCommand<NodeAddRequest, JoinTokenResponse>(
        "cluster.add", .exportData, .write(Text("Create join token")), effect: .disclosesContent(),
        about: [.node("name")], audited: ["address"])
    package let clusterRecoverRegion = AdminCommand<RegionRecoverRequest, RegionRecoverResponse>(
        "cluster.recover-region", .exportData, .onlyVariant(Text("Recover a lost region")),
        effect: .destroysContent(), audited: ["region"],
        variant: .init(flag: "confirm", action: .exportData, audit: .repair))
    package let clusterRecover = AdminCommand<RecoverRequest, ClusterRecoverResponse>(
        "cluster.recover", .exportData, .onlyVariant(Text("Recover from quorum loss")),
        effect: .destroysContent(), audited: ["force", "compromised", "keep_sessions"],
        variant: .init(flag: "confirm", action: .exportData, audit: .repair))
}
