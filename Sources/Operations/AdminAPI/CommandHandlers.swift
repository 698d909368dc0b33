import Accounts
import GatewayCore
import Configuration
package import AdminProtocol
import AuditService
import BackupService
import ClusterService
import Homeserver
package import MatrixModel
import Monitoring
import NodeStorage
import Platform
import Primitives

/// The table that binds each command definition to its handler.
package struct CommandHandlers: Sendable {
    package static let shared = CommandHandlers()

    /// The names of the commands that have a handler.
    package var names: Set<String> { Set(byName.keys) }

    /// A handler that is bound to its decoded request.
    package typealias Call = (CommandContext) throws -> JSONValue

    private var byName: [String: @Sendable (inout JSONValue) throws -> Call] = [:]

    private init() {
        // These commands also work while the node is starting or has no quorum.
        add(\.status) { try $0.status() }
        add(\.doctor) { $0.doctor() }
        add(\.clusterStatus) { try $0.clusterStatus($1) }
        add(\.settingsShow) {
            try $0.view.settings(of: $0.dispatcher.configuration, $0.storedPolicies)
        }
        add(\.historyShow) { try $0.view.history() }
        add(\.alertList) {
            let (alerts, health) = ($0.dispatcher.alerts, $0.dispatcher.health)
            return try alerts.list($0.view, health, withDetections: $0.role.has(.readSecurity))
        }
        add(\.clusterShow) { try $0.view.show($1) }
        add(\.clusterCanStop) { try $0.view.canStop($1) }
        add(\.clusterCheck) { try $0.checkNode() }
        add(\.clusterPlacement) { try $0.view.placement() }
        add(\.clusterAddress) { try $0.view.move($1) }
        add(\.clusterRecover) { try $0.recovery.run($1, $0.progress) }

        add(\.userCreate) { .completed(try $0.server.createUser($1, by: $0.caller)) }
        add(\.userInvite) { .completed(try $0.server.invite($1, by: $0.caller)) }
        add(\.userEdit) { .completed(try $0.server.editUser($1, by: $0.caller)) }
        add(\.userImport) { .completed(try $0.server.importUsers($1, by: $0.caller, $0.progress)) }
        add(\.userSignInLinks) {
            .completed(try $0.server.signInLinks($1, by: $0.caller, $0.progress))
        }
        add(\.userRecover) { .completed(try $0.server.recoverAccount($1, by: $0.caller)) }
        add(\.userRecoverPassword) {
            .completed(try $0.server.resetLink(.password, $1, by: $0.caller))
        }
        add(\.userRecoverMFA) {
            .completed(try $0.server.resetLink(.secondFactor, $1, by: $0.caller))
        }
        add(\.userLock) { try $0.server.lock($1, true, isLocal: $0.isIsolated) }
        add(\.userUnlock) { try $0.server.lock($1, false, isLocal: $0.isIsolated) }
        add(\.userLink) { .completed(try $0.server.link($1, true, by: $0.caller)) }
        add(\.userUnlink) { try $0.server.link($1, false, by: $0.caller) }
        add(\.userSuspend) { try $0.server.suspend($1, true) }
        add(\.userUnsuspend) { try $0.server.suspend($1, false) }
        add(\.invitationList) { try $0.server.listInvitations() }
        add(\.invitationRevoke) { try $0.server.revokeInvitation($1) }
        add(\.emailStatus) { try $0.server.emailStatus() }
        add(\.userList) { try $0.server.listUsers($1) }
        add(\.userLogout) { try $0.server.logOut($1) }
        add(\.userShow) { try $0.server.showUser($1, as: $0.role) }
        add(\.userResetPassword) { .completed(try $0.server.resetPassword($1, by: $0.caller)) }
        add(\.userDeactivate) {
            .completed(try $0.server.deactivate($1, by: $0.caller, $0.progress))
        }
        add(\.userReactivate) { try $0.server.reactivate($1) }
        add(\.roleAssign) { .completed(try $0.server.assignRole($1, by: $0.caller)) }
        add(\.detectionList) { try $0.server.listDetections($1) }
        add(\.detectionDismiss) { try $0.server.dismissDetection($1, by: $0.caller.remoteUser) }
        add(\.roleList) { try $0.server.listRoles() }
        add(\.tokenCreate) { try $0.server.createToken($1, by: $0.caller) }
        add(\.tokenList) { try $0.server.listTokens(by: $0.caller) }
        add(\.tokenRevoke) { try $0.server.revokeToken($1, by: $0.caller) }
        add(\.assistantAdd) { .completed(try $0.server.addAssistant($1, by: $0.caller)) }
        add(\.assistantSet) { .completed(try $0.server.setAssistant($1)) }
        add(\.integrationList) { try $0.server.listIntegrations() }
        add(\.integrationShow) { try $0.server.showIntegration($1) }
        add(\.integrationPause) { try $0.server.pauseIntegration($1, true) }
        add(\.integrationResume) { try $0.server.pauseIntegration($1, false) }
        add(\.integrationSkip) { try $0.server.repairDelivery($1, .skip) }
        add(\.integrationResend) { try $0.server.repairDelivery($1, .resend) }
        add(\.integrationDiscard) { try $0.server.repairDelivery($1, .discard) }
        add(\.integrationRemove) { try $0.server.removeIntegration($1) }
        add(\.webhookAdd) { try $0.server.addWebhook($1, by: $0.caller) }
        add(\.webhookUpdate) { .completed(try $0.server.updateWebhook($1)) }
        add(\.webhookRotate) { .completed(try $0.server.rotateWebhook($1)) }
        add(\.appServicePreview) { try $0.server.previewAppService($1) }
        add(\.appServiceAdd) { .completed(try $0.server.addAppService($1, by: $0.caller)) }
        add(\.appServiceUpdate) { .completed(try $0.server.updateAppService($1)) }
        add(\.appServiceRotate) { .completed(try $0.server.rotateAppService($1)) }
        add(\.appServicePing) { try $0.server.pingAppService($1) }
        add(\.agentStop) { try $0.server.stopAgents($1, true) }
        add(\.agentRevoke) { try $0.server.revokeGrant($1) }
        add(\.agentResume) { try $0.server.stopAgents($1, false) }
        add(\.accessExplain) { try $0.server.explainAccess($1, by: $0.caller) }
        add(\.approvalList) { try $0.server.listApprovals(by: $0.caller) }
        add(\.pendingCount) { try $0.server.countPending(as: $0.role) }
        add(\.rolloutStatus) { try $0.server.rolloutStatus() }
        add(\.approvalShow) { try $0.server.showApproval($1, by: $0.caller) }
        add(\.approvalApprove) { try $0.server.approve($1, by: $0.caller, $0.progress) }
        add(\.approvalCancel) { try $0.server.cancelApproval($1, by: $0.caller) }
        add(\.groupList) { try $0.server.listGroups() }
        add(\.groupShow) { try $0.server.showGroup($1, as: $0.role) }
        add(\.groupStatus) { try $0.server.groupStatus() }
        add(\.groupCreate) { try $0.server.createGroup($1) }
        add(\.groupRename) { try $0.server.renameGroup($1) }
        add(\.groupDelete) { try $0.server.deleteGroup($1) }
        add(\.groupAdd) { try $0.server.setGroupMembers($1, areMembers: true) }
        add(\.groupRemove) { try $0.server.setGroupMembers($1, areMembers: false) }
        add(\.groupPreview) { try $0.server.previewGroupLink($1) }
        add(\.groupLink) { .completed(try $0.server.linkGroup($1, by: $0.caller)) }
        add(\.groupUnlink) { try $0.server.unlinkGroup($1) }
        add(\.groupConfirm) { try $0.server.confirmRemovals($1) }
        add(\.groupDiscard) { try $0.server.discardHeldLocks() }
        add(\.ldapCheck) { try $0.server.syncLDAP(isConfirmed: false) }
        add(\.ldapConfirm) { try $0.server.syncLDAP(isConfirmed: true) }
        add(\.reportList) { try $0.server.listReports() }
        add(\.reportClose) { try $0.server.closeReport($1) }
        add(\.reportRedact) { .completed(try $0.server.redactReportedEvent($1)) }
        add(\.roomCreate) { try $0.server.createRoom($1) }
        add(\.roomAppoint) { .completed(try $0.server.appointRoomAdministrator($1)) }
        add(\.roomAddMember) { .completed(try $0.server.addRoomMembers($1)) }
        add(\.roomRemoveMember) { try $0.server.removeRoomMembers($1) }
        add(\.roomArchive) { try $0.server.changeRoom($1.roomID, .setArchived(true)) }
        add(\.roomUnarchive) { try $0.server.changeRoom($1.roomID, .setArchived(false)) }
        add(\.roomReleaseAlias) { try $0.server.releaseAlias($1) }
        add(\.roomNeedingSuccessor) {
            NamedRoomsResponse(rooms: try $0.server.roomsNeedingSuccessor(to: $1.name))
        }
        add(\.roomList) { try $0.server.listRooms($1) }
        add(\.roomShow) { try $0.server.showRoom($1) }
        add(\.holdPlace) { try $0.server.placeHold($1) }
        add(\.holdLift) { .completed(try $0.server.liftHold($1, by: $0.caller)) }
        add(\.holdList) { try $0.server.listHolds(as: $0.role) }
        add(\.holdExport) { .completed(try $0.server.beginHoldExport($1, by: $0.caller)) }
        add(\.holdRead) { try $0.server.readHeldContent($1, by: $0.caller) }
        add(\.retentionStatus) { try $0.server.retentionStatus($0.progress) }
        add(\.retentionPreview) { try $0.server.previewRetention($1, $0.progress) }
        add(\.retentionSet) { .completed(try $0.server.setRetention($1)) }
        add(\.retentionResume) { .completed(try $0.server.resumeExpiry()) }
        add(\.policyList) { try $0.server.listPolicies() }
        add(\.policySet) { try $0.server.setPolicy($1, as: $0.role) }
        add(\.policyReset) { try $0.server.resetPolicy($1, as: $0.role) }
        add(\.accessList) { try $0.server.listIPRules(by: $0.caller) }
        add(\.accessChange) { try $0.server.changeIPRules($1, by: $0.caller) }
        add(\.accessConfirm) { try $0.server.confirmIPRules(by: $0.caller) }
        add(\.mediaList) { try $0.server.listMedia($1, by: $0.caller) }
        add(\.mediaQuarantine) { try $0.server.quarantineMedia($1) }
        add(\.mediaPurge) { .completed(try $0.server.purgeMedia($1)) }
        add(\.mediaStoreStatus) { try $0.server.mediaStoreStatus() }
        add(\.mediaStoreAdd) { try $0.server.addMediaStore($1) }
        add(\.mediaStoreRemove) { try $0.server.removeMediaStore($1) }
        add(\.mediaStoreRepair) { try $0.server.repairMediaStore(by: $0.caller, $0.progress) }
        add(\.auditList) { try $0.server.listAuditEntries($1) }
        add(\.auditShow) { try $0.server.showAuditEntry($1) }
        add(\.auditExport) { try $0.server.exportAuditEntries($1) }
        add(\.auditWitness) { try $0.server.auditEntryHashes($1) }
        add(\.auditStatus) { try $0.server.reading($0.server.audit.status) }
        add(\.auditKeep) { .completed(try $0.server.setAuditRetention($1)) }
        add(\.emailTest) { try $0.testEmail($1) }
        add(\.alertSilence) { try $0.server.silence($1, as: $0.role) }
        add(\.alertUnsilence) { try $0.server.unsilence($1, as: $0.role) }
        add(\.alertTest) { try $0.dispatcher.alerts.raiseTest($0.view, $0.dispatcher.health) }
        add(\.keysStatus) { try $0.server.keysStatus() }
        add(\.keysRotateRoot) { try $0.server.rotateRootKey($1) }
        add(\.keysRotateJoinSecret) { try $0.server.makeJoinSecret() }
        add(\.keysRotate) { try $0.server.rotate() }
        add(\.keysRotateCluster) { try $0.server.rotateServerKeys($1) }
        add(\.keysShredRoom) { try .completed($0.server.shredRoom($1, $0.progress)) }
        add(\.logVerify) { try $0.server.logTools.verify($1, $0.progress) }
        add(\.logDigest) { try $0.server.digestState() }
        add(\.logInspect) { try $0.server.logTools.inspect($1) }
        add(\.rebuild) { try $0.server.rebuild($0.progress) }
        add(\.backupSigner) { try $0.server.showSigner() }
        add(\.backupStart) { try $0.server.startBackup($1) }
        add(\.backupStatus) { try $0.server.backupStatus() }
        add(\.backupWatch) { try $0.server.nextBackupStatus() }
        add(\.backupStop) { .completed(try $0.server.stopBackup($1)) }
        add(\.backupPreview) { try $0.server.previewBackupWindow($1) }
        add(\.backupKeep) { .completed(try $0.server.setBackupWindow($1)) }
        add(\.backupHistory) { try $0.server.drillHistory() }
        add(\.backupDrill) { try $0.server.drill($1, $0.progress) }
        add(\.backupFetchFiles) { try $0.server.fetchFiles($1) }
        add(\.backupNoteDrill) { try $0.server.recordDrill($1) }
        add(\.backupReport) { try $0.server.drillReport($1) }
        add(\.messagesSample) { try $0.server.sampleMessages() }
        add(\.snapshotExport) { try $0.server.exportSnapshot($1, to: $0.passedFile, $0.progress) }
        add(\.archiveImport) { try $0.server.importArchive($1, from: $0.passedFile, $0.progress) }
        add(\.clusterAdd) { try $0.server.addNode($1) }
        add(\.clusterRecoverRegion) { try $0.server.recoverRegion($1, $0.progress) }
        add(\.clusterDrain) { try $0.server.drainNode($1, $0.progress) }
        add(\.clusterUndrain) { try $0.server.undrainNode($1) }
        add(\.clusterStopLease) { try $0.server.takeStopLease($1) }
        add(\.clusterReleaseLease) { try $0.server.releaseStopLease($1) }
        add(\.clusterTransferLeadership) { try $0.server.transferLeadership($1, $0.progress) }
        add(\.clusterFinalize) { try $0.server.finalize($1) }
        add(\.clusterRemove) { .completed(try $0.server.removeNode($1)) }
        add(\.clusterPlacementSet) { try $0.server.setPlacement($1) }
        add(\.clusterTokenList) { try $0.server.listJoinTokens() }
        add(\.clusterTokenRevoke) { try $0.server.revokeJoinToken($1) }
        add(\.logAcceptLoss) { _, _ in
            throw AdminFailure(
                .nodeLocked,
                "Cannot accept a loss while the node is running. Stop the node first."
            )
        }
    }

    /// Decodes a request and binds it to its handler.
    ///
    /// The returned request contains the re-encoded arguments, so that authorization and auditing
    /// read exactly the values that the handler receives. An invalid request is returned unchanged,
    /// because it must still be authorized and audited, and its call only throws the error.
    package func bind(_ request: AdminRequest) -> (AdminRequest, Call) {
        var request = request
        do {
            guard let decode = byName[request.command] else {
                throw AdminFailure.unknownCommand(request.command)
            }
            let call = try decode(&request.arguments)
            return (request, call)
        } catch { return (request, { _ in throw error }) }
    }

    private mutating func add<Request: SendableMetatype, Response: SendableMetatype>(
        _ key: CommandKey<Request, Response>,
        _ handler: @escaping @Sendable (CommandContext, Request) throws -> Response
    ) {
        byName[CommandCatalogue.shared[keyPath: key].rule.name] = {
            arguments in
            let request = try arguments.decode(Request.self)
            arguments = JSONValue(encoding: request)
            return { JSONValue(encoding: try handler($0, request)) }
        }
    }

    private mutating func add<Response: SendableMetatype>(
        _ key: CommandKey<NoArguments, Response>,
        _ handler: @escaping @Sendable (CommandContext) throws -> Response
    ) {
        add(key) { context, _ in try handler(context) }
    }
}

/// The caller of a command and the services that its handler can use.
///
/// Access to a service that has not started yet throws `AdminDispatcher.notReady`.
package struct CommandContext {
    let dispatcher: AdminDispatcher
    let ready: AdminCommands?
    let caller: AdminCaller
    /// The role with which the caller acts. It is `owner` on the local socket.
    let role: Role
    /// Whether the command runs on a node that reaches no quorum, and is audited on that node.
    let isIsolated: Bool
    let passedFile: Int32?
    let progress: (JSONValue) -> Void

    var server: AdminCommands { get throws { try started(ready) } }
    var view: ClusterView { get throws { try started(dispatcher.view.withLock { $0 }) } }
    var recovery: ClusterRecovery {
        get throws { try started(dispatcher.recovery.withLock { $0 }) }
    }

    /// The stored policies of the local replica, or none while the node starts.
    var storedPolicies: [Policy: [String]] { ready?.gateway.policies.current.stored ?? [:] }

    private func started<Service>(_ service: Service?) throws -> Service {
        guard let service else { throw dispatcher.notReady }
        return service
    }

    func status() throws -> StatusResponse {
        var status = try ready?.status() ?? dispatcher.health.report
        status.cluster = try? dispatcher.view.withLock { $0 }?.summary()
        let alerts = dispatcher.alerts.firing(withDetections: role.has(.readSecurity))
        status.alerts = alerts.isEmpty ? nil : alerts
        let failures = dispatcher.alerts.probes.failures
        status.failedProbes = failures.isEmpty ? nil : failures
        return status
    }

    func clusterStatus(_ request: ClusterStatusRequest) throws -> ClusterStatusResponse {
        var status = try view.status(isQuick: request.quick == true)
        status.ldap = ready?.providerSync?.statusText
        // An unreadable replica must not hide the state of the nodes.
        status.regions = try? ready.flatMap(RegionReporter.init)?.regions()
        return status
    }
}
