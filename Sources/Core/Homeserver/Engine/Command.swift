package import Primitives

/// A request to change the data of one partition.
///
/// The gateway has already parsed the request and enforced its limits. The partition's leader
/// decides it against the current state.
package struct Command: Hashable, Sendable {
    /// The idempotency key. A retry carries the same ID and receives the same result.
    package var id: CommandID
    /// The time for which the result is stored, in milliseconds: 24 hours for a client's
    /// transaction ID, and 10 minutes for an ID that the gateway generated.
    package var resultLifetime: UInt64
    package var action: Action

    /// The approximate size of a log entry apart from its content: names, hashes, keys and
    /// authentication tags.
    package static let entryOverheadBytes = 1_024
    package static let clientLifetime = UInt64(SettingDefaults.commandResultSeconds) * 1_000
    package static let generatedIDLifetime: UInt64 = 10 * 60 * 1_000

    package init(id: CommandID, resultLifetime: UInt64, action: Action) {
        self.id = id
        self.resultLifetime = resultLifetime
        self.action = action
    }

    /// The list of all command kinds. Each payload type implements its behaviour in its own file.
    package enum Action: Hashable, Sendable {
        // Rooms
        case createRoom(CreateRoom)
        indirect case upgradeRoom(UpgradeRoom)
        case sendEvent(SendEvent)
        indirect case admitMember(AdmitMember)
        indirect case sendBackdatedEvent(SendBackdatedEvent)
        case publishRoom(PublishRoom)
        case reportContent(ReportContent)
        case closeReport(CloseReport)
        // Anomaly detection
        case recordDetection(RecordDetection)
        case dismissDetection(DismissDetection)
        case expireDetections(ExpireDetections)
        case setBaseline(SetBaseline)
        // Accounts
        case createAccount(CreateAccount)
        case setAccountKind(SetAccountKind)
        case changePassword(ChangePassword)
        case resetPassword(ResetPassword)
        case revokeCredentials(RevokeCredentials)
        case deactivateAccount(DeactivateAccount)
        case setEmailDigest(SetEmailDigest)
        case setEmail(SetEmail)
        case reactivateAccount(ReactivateAccount)
        case setProfile(SetProfile)
        case issueLoginToken(IssueLoginToken)
        case spendLoginToken(SpendLoginToken)
        case addDevice(AddDevice)
        case renameDevice(RenameDevice)
        case removeDevices(RemoveDevices)
        case confirmRefresh(ConfirmRefresh)
        case recordSessionUse(RecordSessionUse)
        case spendOnce(SpendOnce)
        case setAccountData(SetAccountData)
        case storeFilter(StoreFilter)
        case forgetRoom(ForgetRoom)
        case issueOpenIDToken(IssueOpenIDToken)
        case chargeQuestion(ChargeQuestion)
        case queueEmail(QueueEmail)
        case advanceEmail(AdvanceEmail)
        case chargeEmail(ChargeEmail)
        case addAgentGrant(AddAgentGrant)
        case revokeAgentGrant(RevokeAgentGrant)
        case recordCredential(RecordCredential)
        case storeProposal(StoreProposal)
        case decideProposal(DecideProposal)
        case spendCode(SpendCode)
        case changeFactors(ChangeFactors)
        case lockAccount(LockAccount)
        case queueLock(QueueLock)
        case queueLogout(QueueLogout)
        case setRole(SetRole)
        case advanceApproval(AdvanceApproval)
        case changeGroups(ChangeGroups)
        case screenRemovals(ScreenRemovals)
        case syncLinkedMembers(SyncLinkedMembers)
        case setInvitation(SetInvitation)
        case setServiceToken(SetServiceToken)
        case closeRoom(CloseRoom)
        case administerRoom(AdministerRoom)
        case setExternalAccount(SetExternalAccount)
        case createExternalAccount(CreateExternalAccount)
        case setSCIMUser(SetSCIMUser)
        case endBrowserSessions(EndBrowserSessions)
        indirect case confirmed(Confirmed)
        case uploadKeys(UploadKeys)
        case claimKeys(ClaimKeys)
        case sendToDevice(SendToDevice)
        case queueToDevice(QueueToDevice)
        case acknowledgeToDevice(AcknowledgeToDevice)
        case setCrossSigningKeys(SetCrossSigningKeys)
        case addSignatures(AddSignatures)
        case setKeyBackup(SetKeyBackup)
        case backUpKeys(BackUpKeys)
        case setDehydratedDevice(SetDehydratedDevice)
        // Uploaded files
        case awaitMedia(AwaitMedia)
        case storeMedia(StoreMedia)
        case removeMedia(RemoveMedia)
        case quarantineMedia(QuarantineMedia)
        case setPusher(SetPusher)
        case recordPushProgress(RecordPushProgress)
        indirect case reconcile(Reconcile)
        indirect case advanceDeliveryCursor(AdvanceDeliveryCursor)
        case repairDelivery(RepairDelivery)
        // Delayed events
        indirect case scheduleDelayedEvent(ScheduleDelayedEvent)
        case restartDelayedEvent(RestartDelayedEvent)
        case finishDelayedEvent(FinishDelayedEvent)
        case fireDelayedEvent(FireDelayedEvent)
        indirect case checkDelayedEvent(CheckDelayedEvent)
        // Legal holds
        case setLegalHold(SetLegalHold)
        case setHoldGrace(SetHoldGrace)
        case fenceDeletions(FenceDeletions)
        case deferMediaPurge(DeferMediaPurge)
        case retainHeldFile(RetainHeldFile)
        // Room directory
        case reserveAlias(ReserveAlias)
        case removeAlias(RemoveAlias)
        case moveAlias(MoveAlias)
        // Keys
        case createKeys(CreateKeys)
        case destroyKeys(DestroyKeys)
        case rotateServerKeys(RotateServerKeys)
        case rewrapKeys(RewrapKeys)
        case retireWrapKeys(RetireWrapKeys)
        // Audit log
        indirect case audited(Audited)
        case recordAuditEvents(RecordAuditEvents)
        case signCheckpoint(SignCheckpoint)
        case beginAuditMonth(BeginAuditMonth)
        case setAuditMetadata(SetAuditMetadata)
        case countAuditEvents(CountAuditEvents)
        case setAuditRetention(SetAuditRetention)
        case expireAuditEntries(ExpireAuditEntries)
        case holdAuditEntries(HoldAuditEntries)
        // Cross-partition messages
        case deliverMessage(DeliverMessage)
        case acknowledgeOutbox(AcknowledgeOutbox)
        // Cluster
        case changeNode(ChangeNode)
        case setPolicy(SetPolicy)
        case changeIPRules(ChangeIPRules)
        case confirmIPRules(ConfirmIPRules)
        case approveDeviceCode(ApproveDeviceCode)
        case openCLILogin(OpenCLILogin)
        case closeCLILogin(CloseCLILogin)
        case setJoinToken(SetJoinToken)
        case setBackupPlan(SetBackupPlan)
        case setBackupWindow(SetBackupWindow)
        case shortenBackupWindow(ShortenBackupWindow)
        case silenceAlert(SilenceAlert)
        case setMediaStore(SetMediaStore)
        case recordDrill(RecordDrill)
        case admitNode(AdmitNode)
        case setPlacementPolicy(SetPlacementPolicy)
        case startRegionRecovery(StartRegionRecovery)
        case reportRegionRecovery(ReportRegionRecovery)
        case completeRegionRecovery(CompleteRegionRecovery)
        case pauseLeaderBalancing(PauseLeaderBalancing)
        case setFeatureLevel(SetFeatureLevel)
        indirect case usingReserve(UsingReserve)
        case setStopLease(SetStopLease)
        // Integrations
        case setIntegration(SetIntegration)
        case setAgentsStopped(SetAgentsStopped)
        case createBridgedAccount(CreateBridgedAccount)
        case reserveSpelling(ReserveSpelling)
        case assignAccountHome(AssignAccountHome)
        case addAppServiceDevice(AddAppServiceDevice)
        case createBotAccount(CreateBotAccount)
        // Retention
        case setRetentionPolicy(SetRetentionPolicy)
        case resumeExpiry(ResumeExpiry)
        case expireEvents(ExpireEvents)
        case sweepRows(SweepRows)
        // Import
        case advanceImport(AdvanceImport)
        case importAccountItems(ImportAccountItems)
        indirect case importEvents(ImportEvents)
        // Log benchmark
        case appendRecord(AppendRecord)
        #if TEST_FEATURE_LEVEL
        case setTestMarker(SetTestMarker)
        #endif
    }
}

extension Command.Action {
    package var payload: any CommandPayload {
        switch self {
        case .createRoom(let command): command
        case .upgradeRoom(let command): command
        case .sendEvent(let command): command
        case .admitMember(let command): command
        case .sendBackdatedEvent(let command): command
        case .publishRoom(let command): command
        case .reportContent(let command): command
        case .closeReport(let command): command
        case .recordDetection(let command): command
        case .dismissDetection(let command): command
        case .expireDetections(let command): command
        case .setBaseline(let command): command
        case .createAccount(let command): command
        case .setAccountKind(let command): command
        case .changePassword(let command): command
        case .resetPassword(let command): command
        case .revokeCredentials(let command): command
        case .deactivateAccount(let command): command
        case .setEmailDigest(let command): command
        case .setEmail(let command): command
        case .reactivateAccount(let command): command
        case .setProfile(let command): command
        case .issueLoginToken(let command): command
        case .spendLoginToken(let command): command
        case .addDevice(let command): command
        case .renameDevice(let command): command
        case .removeDevices(let command): command
        case .confirmRefresh(let command): command
        case .recordSessionUse(let command): command
        case .spendOnce(let command): command
        case .setAccountData(let command): command
        case .storeFilter(let command): command
        case .forgetRoom(let command): command
        case .issueOpenIDToken(let command): command
        case .chargeQuestion(let command): command
        case .queueEmail(let command): command
        case .advanceEmail(let command): command
        case .chargeEmail(let command): command
        case .addAgentGrant(let command): command
        case .revokeAgentGrant(let command): command
        case .recordCredential(let command): command
        case .storeProposal(let command): command
        case .decideProposal(let command): command
        case .spendCode(let command): command
        case .changeFactors(let command): command
        case .lockAccount(let command): command
        case .queueLock(let command): command
        case .queueLogout(let command): command
        case .setRole(let command): command
        case .advanceApproval(let command): command
        case .changeGroups(let command): command
        case .screenRemovals(let command): command
        case .syncLinkedMembers(let command): command
        case .setInvitation(let command): command
        case .setServiceToken(let command): command
        case .closeRoom(let command): command
        case .administerRoom(let command): command
        case .setExternalAccount(let command): command
        case .createExternalAccount(let command): command
        case .setSCIMUser(let command): command
        case .endBrowserSessions(let command): command
        case .confirmed(let command): command
        case .uploadKeys(let command): command
        case .claimKeys(let command): command
        case .sendToDevice(let command): command
        case .queueToDevice(let command): command
        case .acknowledgeToDevice(let command): command
        case .setCrossSigningKeys(let command): command
        case .addSignatures(let command): command
        case .setKeyBackup(let command): command
        case .backUpKeys(let command): command
        case .setDehydratedDevice(let command): command
        case .awaitMedia(let command): command
        case .storeMedia(let command): command
        case .removeMedia(let command): command
        case .quarantineMedia(let command): command
        case .setPusher(let command): command
        case .recordPushProgress(let command): command
        case .reconcile(let command): command
        case .advanceDeliveryCursor(let command): command
        case .repairDelivery(let command): command
        case .scheduleDelayedEvent(let command): command
        case .restartDelayedEvent(let command): command
        case .finishDelayedEvent(let command): command
        case .fireDelayedEvent(let command): command
        case .checkDelayedEvent(let command): command
        case .setLegalHold(let command): command
        case .setHoldGrace(let command): command
        case .fenceDeletions(let command): command
        case .deferMediaPurge(let command): command
        case .retainHeldFile(let command): command
        case .reserveAlias(let command): command
        case .removeAlias(let command): command
        case .moveAlias(let command): command
        case .createKeys(let command): command
        case .destroyKeys(let command): command
        case .rotateServerKeys(let command): command
        case .rewrapKeys(let command): command
        case .retireWrapKeys(let command): command
        case .audited(let command): command
        case .recordAuditEvents(let command): command
        case .signCheckpoint(let command): command
        case .beginAuditMonth(let command): command
        case .setAuditMetadata(let command): command
        case .countAuditEvents(let command): command
        case .setAuditRetention(let command): command
        case .expireAuditEntries(let command): command
        case .holdAuditEntries(let command): command
        case .deliverMessage(let command): command
        case .acknowledgeOutbox(let command): command
        case .changeNode(let command): command
        case .setPolicy(let command): command
        case .changeIPRules(let command): command
        case .confirmIPRules(let command): command
        case .approveDeviceCode(let command): command
        case .openCLILogin(let command): command
        case .closeCLILogin(let command): command
        case .setJoinToken(let command): command
        case .setBackupPlan(let command): command
        case .setBackupWindow(let command): command
        case .shortenBackupWindow(let command): command
        case .silenceAlert(let command): command
        case .setMediaStore(let command): command
        case .recordDrill(let command): command
        case .admitNode(let command): command
        case .setPlacementPolicy(let command): command
        case .startRegionRecovery(let command): command
        case .reportRegionRecovery(let command): command
        case .completeRegionRecovery(let command): command
        case .pauseLeaderBalancing(let command): command
        case .setFeatureLevel(let command): command
        case .usingReserve(let command): command
        case .setStopLease(let command): command
        case .setIntegration(let command): command
        case .setAgentsStopped(let command): command
        case .createBridgedAccount(let command): command
        case .reserveSpelling(let command): command
        case .assignAccountHome(let command): command
        case .addAppServiceDevice(let command): command
        case .createBotAccount(let command): command
        case .setRetentionPolicy(let command): command
        case .resumeExpiry(let command): command
        case .expireEvents(let command): command
        case .sweepRows(let command): command
        case .advanceImport(let command): command
        case .importAccountItems(let command): command
        case .importEvents(let command): command
        case .appendRecord(let command): command
        #if TEST_FEATURE_LEVEL
        case .setTestMarker(let command): command
        #endif
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let kind = try reader.u8()
        let version = try reader.u8()
        switch kind {
        case CreateRoom.kind: self = .createRoom(try .read(version, from: &reader))
        case UpgradeRoom.kind: self = .upgradeRoom(try .read(version, from: &reader))
        case SendEvent.kind: self = .sendEvent(try .read(version, from: &reader))
        case AdmitMember.kind: self = .admitMember(try .read(version, from: &reader))
        case SendBackdatedEvent.kind: self = .sendBackdatedEvent(try .read(version, from: &reader))
        case PublishRoom.kind: self = .publishRoom(try .read(version, from: &reader))
        case ReportContent.kind: self = .reportContent(try .read(version, from: &reader))
        case CloseReport.kind: self = .closeReport(try .read(version, from: &reader))
        case RecordDetection.kind: self = .recordDetection(try .read(version, from: &reader))
        case DismissDetection.kind: self = .dismissDetection(try .read(version, from: &reader))
        case ExpireDetections.kind: self = .expireDetections(try .read(version, from: &reader))
        case SetBaseline.kind: self = .setBaseline(try .read(version, from: &reader))
        case SetAccountKind.kind: self = .setAccountKind(try .read(version, from: &reader))
        case CreateAccount.kind: self = .createAccount(try .read(version, from: &reader))
        case ResetPassword.kind: self = .resetPassword(try .read(version, from: &reader))
        case ChangePassword.kind: self = .changePassword(try .read(version, from: &reader))
        case RevokeCredentials.kind:
            self = .revokeCredentials(try .read(version, from: &reader))
        case DeactivateAccount.kind:
            self = .deactivateAccount(try .read(version, from: &reader))
        case SetEmailDigest.kind: self = .setEmailDigest(try .read(version, from: &reader))
        case SetEmail.kind: self = .setEmail(try .read(version, from: &reader))
        case ReactivateAccount.kind:
            self = .reactivateAccount(try .read(version, from: &reader))
        case SetProfile.kind: self = .setProfile(try .read(version, from: &reader))
        case IssueLoginToken.kind: self = .issueLoginToken(try .read(version, from: &reader))
        case SpendLoginToken.kind: self = .spendLoginToken(try .read(version, from: &reader))
        case AddDevice.kind: self = .addDevice(try .read(version, from: &reader))
        case RenameDevice.kind: self = .renameDevice(try .read(version, from: &reader))
        case RemoveDevices.kind: self = .removeDevices(try .read(version, from: &reader))
        case ConfirmRefresh.kind: self = .confirmRefresh(try .read(version, from: &reader))
        case RecordSessionUse.kind: self = .recordSessionUse(try .read(version, from: &reader))
        case SpendOnce.kind: self = .spendOnce(try .read(version, from: &reader))
        case SetAccountData.kind: self = .setAccountData(try .read(version, from: &reader))
        case StoreFilter.kind: self = .storeFilter(try .read(version, from: &reader))
        case ForgetRoom.kind: self = .forgetRoom(try .read(version, from: &reader))
        case IssueOpenIDToken.kind: self = .issueOpenIDToken(try .read(version, from: &reader))
        case ChargeEmail.kind: self = .chargeEmail(try .read(version, from: &reader))
        case AdvanceEmail.kind: self = .advanceEmail(try .read(version, from: &reader))
        case QueueEmail.kind: self = .queueEmail(try .read(version, from: &reader))
        case ChargeQuestion.kind: self = .chargeQuestion(try .read(version, from: &reader))
        case AddAgentGrant.kind: self = .addAgentGrant(try .read(version, from: &reader))
        case RevokeAgentGrant.kind: self = .revokeAgentGrant(try .read(version, from: &reader))
        case RecordCredential.kind: self = .recordCredential(try .read(version, from: &reader))
        case StoreProposal.kind: self = .storeProposal(try .read(version, from: &reader))
        case DecideProposal.kind: self = .decideProposal(try .read(version, from: &reader))
        case SpendCode.kind: self = .spendCode(try .read(version, from: &reader))
        case ChangeFactors.kind: self = .changeFactors(try .read(version, from: &reader))
        case QueueLogout.kind: self = .queueLogout(try .read(version, from: &reader))
        case QueueLock.kind: self = .queueLock(try .read(version, from: &reader))
        case LockAccount.kind: self = .lockAccount(try .read(version, from: &reader))
        case SetRole.kind: self = .setRole(try .read(version, from: &reader))
        case SetServiceToken.kind: self = .setServiceToken(try .read(version, from: &reader))
        case ChangeGroups.kind: self = .changeGroups(try .read(version, from: &reader))
        case ScreenRemovals.kind: self = .screenRemovals(try .read(version, from: &reader))
        case SyncLinkedMembers.kind: self = .syncLinkedMembers(try .read(version, from: &reader))
        case SetInvitation.kind: self = .setInvitation(try .read(version, from: &reader))
        case AdministerRoom.kind: self = .administerRoom(try .read(version, from: &reader))
        case CloseRoom.kind: self = .closeRoom(try .read(version, from: &reader))
        case AdvanceApproval.kind: self = .advanceApproval(try .read(version, from: &reader))
        case SetExternalAccount.kind:
            self = .setExternalAccount(try .read(version, from: &reader))
        case CreateExternalAccount.kind:
            self = .createExternalAccount(try .read(version, from: &reader))
        case SetSCIMUser.kind: self = .setSCIMUser(try .read(version, from: &reader))
        case EndBrowserSessions.kind: self = .endBrowserSessions(try .read(version, from: &reader))
        case Confirmed.kind: self = .confirmed(try .read(version, from: &reader))
        case UploadKeys.kind: self = .uploadKeys(try .read(version, from: &reader))
        case ClaimKeys.kind: self = .claimKeys(try .read(version, from: &reader))
        case SendToDevice.kind: self = .sendToDevice(try .read(version, from: &reader))
        case QueueToDevice.kind: self = .queueToDevice(try .read(version, from: &reader))
        case AcknowledgeToDevice.kind:
            self = .acknowledgeToDevice(try .read(version, from: &reader))
        case SetCrossSigningKeys.kind:
            self = .setCrossSigningKeys(try .read(version, from: &reader))
        case AddSignatures.kind: self = .addSignatures(try .read(version, from: &reader))
        case SetKeyBackup.kind: self = .setKeyBackup(try .read(version, from: &reader))
        case BackUpKeys.kind: self = .backUpKeys(try .read(version, from: &reader))
        case SetDehydratedDevice.kind:
            self = .setDehydratedDevice(try .read(version, from: &reader))
        case AwaitMedia.kind: self = .awaitMedia(try .read(version, from: &reader))
        case StoreMedia.kind: self = .storeMedia(try .read(version, from: &reader))
        case RemoveMedia.kind: self = .removeMedia(try .read(version, from: &reader))
        case QuarantineMedia.kind: self = .quarantineMedia(try .read(version, from: &reader))
        case SetPusher.kind: self = .setPusher(try .read(version, from: &reader))
        case RecordPushProgress.kind: self = .recordPushProgress(try .read(version, from: &reader))
        case RepairDelivery.kind: self = .repairDelivery(try .read(version, from: &reader))
        case Reconcile.kind: self = .reconcile(try .read(version, from: &reader))
        case AdvanceDeliveryCursor.kind:
            self = .advanceDeliveryCursor(try .read(version, from: &reader))
        case ScheduleDelayedEvent.kind:
            self = .scheduleDelayedEvent(try .read(version, from: &reader))
        case RestartDelayedEvent.kind:
            self = .restartDelayedEvent(try .read(version, from: &reader))
        case FinishDelayedEvent.kind:
            self = .finishDelayedEvent(try .read(version, from: &reader))
        case CheckDelayedEvent.kind:
            self = .checkDelayedEvent(try .read(version, from: &reader))
        case FireDelayedEvent.kind:
            self = .fireDelayedEvent(try .read(version, from: &reader))
        case SetLegalHold.kind: self = .setLegalHold(try .read(version, from: &reader))
        case SetHoldGrace.kind: self = .setHoldGrace(try .read(version, from: &reader))
        case FenceDeletions.kind: self = .fenceDeletions(try .read(version, from: &reader))
        case DeferMediaPurge.kind: self = .deferMediaPurge(try .read(version, from: &reader))
        case RetainHeldFile.kind: self = .retainHeldFile(try .read(version, from: &reader))
        case ReserveAlias.kind: self = .reserveAlias(try .read(version, from: &reader))
        case RemoveAlias.kind: self = .removeAlias(try .read(version, from: &reader))
        case MoveAlias.kind: self = .moveAlias(try .read(version, from: &reader))
        case CreateKeys.kind: self = .createKeys(try .read(version, from: &reader))
        case DestroyKeys.kind: self = .destroyKeys(try .read(version, from: &reader))
        case RetireWrapKeys.kind: self = .retireWrapKeys(try .read(version, from: &reader))
        case RotateServerKeys.kind: self = .rotateServerKeys(try .read(version, from: &reader))
        case RewrapKeys.kind: self = .rewrapKeys(try .read(version, from: &reader))
        case Audited.kind: self = .audited(try .read(version, from: &reader))
        case RecordAuditEvents.kind: self = .recordAuditEvents(try .read(version, from: &reader))
        case SignCheckpoint.kind: self = .signCheckpoint(try .read(version, from: &reader))
        case BeginAuditMonth.kind: self = .beginAuditMonth(try .read(version, from: &reader))
        case SetAuditMetadata.kind: self = .setAuditMetadata(try .read(version, from: &reader))
        case CountAuditEvents.kind: self = .countAuditEvents(try .read(version, from: &reader))
        case SetAuditRetention.kind: self = .setAuditRetention(try .read(version, from: &reader))
        case ExpireAuditEntries.kind: self = .expireAuditEntries(try .read(version, from: &reader))
        case HoldAuditEntries.kind: self = .holdAuditEntries(try .read(version, from: &reader))
        case DeliverMessage.kind: self = .deliverMessage(try .read(version, from: &reader))
        case AcknowledgeOutbox.kind:
            self = .acknowledgeOutbox(try .read(version, from: &reader))
        case ChangeNode.kind: self = .changeNode(try .read(version, from: &reader))
        case SetPolicy.kind: self = .setPolicy(try .read(version, from: &reader))
        case ChangeIPRules.kind: self = .changeIPRules(try .read(version, from: &reader))
        case ConfirmIPRules.kind: self = .confirmIPRules(try .read(version, from: &reader))
        case ApproveDeviceCode.kind: self = .approveDeviceCode(try .read(version, from: &reader))
        case OpenCLILogin.kind: self = .openCLILogin(try .read(version, from: &reader))
        case CloseCLILogin.kind: self = .closeCLILogin(try .read(version, from: &reader))
        case SetJoinToken.kind: self = .setJoinToken(try .read(version, from: &reader))
        case SetBackupPlan.kind: self = .setBackupPlan(try .read(version, from: &reader))
        case SilenceAlert.kind: self = .silenceAlert(try .read(version, from: &reader))
        case SetBackupWindow.kind: self = .setBackupWindow(try .read(version, from: &reader))
        case ShortenBackupWindow.kind:
            self = .shortenBackupWindow(try .read(version, from: &reader))
        case SetMediaStore.kind: self = .setMediaStore(try .read(version, from: &reader))
        case RecordDrill.kind: self = .recordDrill(try .read(version, from: &reader))
        case AdmitNode.kind: self = .admitNode(try .read(version, from: &reader))
        case SetPlacementPolicy.kind:
            self = .setPlacementPolicy(try .read(version, from: &reader))
        case StartRegionRecovery.kind:
            self = .startRegionRecovery(try .read(version, from: &reader))
        case ReportRegionRecovery.kind:
            self = .reportRegionRecovery(try .read(version, from: &reader))
        case CompleteRegionRecovery.kind:
            self = .completeRegionRecovery(try .read(version, from: &reader))
        case PauseLeaderBalancing.kind:
            self = .pauseLeaderBalancing(try .read(version, from: &reader))
        case SetFeatureLevel.kind: self = .setFeatureLevel(try .read(version, from: &reader))
        case UsingReserve.kind: self = .usingReserve(try .read(version, from: &reader))
        case SetStopLease.kind: self = .setStopLease(try .read(version, from: &reader))
        case SetIntegration.kind: self = .setIntegration(try .read(version, from: &reader))
        case SetAgentsStopped.kind: self = .setAgentsStopped(try .read(version, from: &reader))
        case ReserveSpelling.kind: self = .reserveSpelling(try .read(version, from: &reader))
        case AssignAccountHome.kind: self = .assignAccountHome(try .read(version, from: &reader))
        case CreateBridgedAccount.kind:
            self = .createBridgedAccount(try .read(version, from: &reader))
        case AddAppServiceDevice.kind:
            self = .addAppServiceDevice(try .read(version, from: &reader))
        case CreateBotAccount.kind: self = .createBotAccount(try .read(version, from: &reader))
        case SetRetentionPolicy.kind: self = .setRetentionPolicy(try .read(version, from: &reader))
        case ResumeExpiry.kind: self = .resumeExpiry(try .read(version, from: &reader))
        case ExpireEvents.kind: self = .expireEvents(try .read(version, from: &reader))
        case SweepRows.kind: self = .sweepRows(try .read(version, from: &reader))
        case AdvanceImport.kind: self = .advanceImport(try .read(version, from: &reader))
        case ImportAccountItems.kind: self = .importAccountItems(try .read(version, from: &reader))
        case ImportEvents.kind: self = .importEvents(try .read(version, from: &reader))
        case AppendRecord.kind: self = .appendRecord(try .read(version, from: &reader))
        #if TEST_FEATURE_LEVEL
        case SetTestMarker.kind: self = .setTestMarker(try .read(version, from: &reader))
        #endif
        default: throw .unknownKind(UInt64(kind))
        }
    }

    /// The name of the command's type, such as `SendToDevice`, for diagnostics.
    package var typeName: String {
        switch self {
        case .audited(let command): command.action.typeName
        case .confirmed(let command): command.action.typeName
        default: "\(type(of: payload))"
        }
    }

    /// The lowest feature level at which the command may be decided or forwarded.
    package var requiredLevel: FeatureLevel {
        switch self {
        case .sendEvent(let send): send.requiredLevel
        case .audited(let command): max(command.requiredLevel, command.action.requiredLevel)
        case .confirmed(let command): max(command.requiredLevel, command.action.requiredLevel)
        default: payload.requiredLevel
        }
    }

    package var isAllowedOnLowDisk: Bool { payload.isAllowedOnLowDisk }

    package var bytesRecorded: Int {
        if case .sendEvent(let send) = self { return send.bytesRecorded }
        return payload.bytesRecorded
    }

    package var largestContent: Int {
        // This is evaluated for every message, so it avoids the cost of the existential.
        if case .sendEvent(let send) = self { return send.largestContent }
        return payload.largestContent
    }
}
