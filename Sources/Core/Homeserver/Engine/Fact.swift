package import Primitives

/// A domain event: a change that the leader has decided, and that every replica applies identically
/// and cannot reject.
///
/// The kind numbers never change and are listed in `Specs/Formats/Facts.md`.
package enum Fact: Sendable, Hashable {
    // Rooms
    case roomCreated(RoomCreated)
    case eventAppended(EventAppended)
    case roomPublished(RoomPublished)
    case receiptsSet(ReceiptsSet)
    case contentReported(ContentReported)
    case reportClosed(ReportClosed)
    case detectionsChanged(DetectionsChanged)
    case baselineSet(BaselineSet)
    case legalHoldSet(LegalHoldSet)
    case holdGraceSet(HoldGraceSet)
    // Accounts
    case accountCreated(AccountCreated)
    case credentialsChanged(CredentialsChanged)
    case accountDeactivated(AccountDeactivated)
    case emailDigestSet(EmailDigestSet)
    case emailSet(EmailSet)
    case accountReactivated(AccountReactivated)
    case deviceAdded(DeviceAdded)
    case deviceRenamed(DeviceRenamed)
    case devicesRemoved(DevicesRemoved)
    case tokensRefreshed(TokensRefreshed)
    case sessionUsed(SessionUsed)
    case profileSet(ProfileSet)
    case accountDataSet(AccountDataSet)
    case filterStored(FilterStored)
    case membershipChanged(MembershipChanged)
    case roomForgotten(RoomForgotten)
    case loginTokenIssued(LoginTokenIssued)
    case loginTokenSpent(LoginTokenSpent)
    case openIDTokensSet(OpenIDTokensSet)
    case assistantUsageSet(AssistantUsageSet)
    case emailQueued(EmailQueued)
    case emailAdvanced(EmailAdvanced)
    case emailCharged(EmailCharged)
    case agentGrantsSet(AgentGrantsSet)
    case credentialHashesSet(CredentialHashesSet)
    case proposalStored(ProposalStored)
    case proposalDecided(ProposalDecided)
    case codesSpent(CodesSpent)
    case factorsSet(FactorsSet)
    case accountLocked(AccountLocked)
    case lockRequested(LockRequested)
    case logoutRequested(LogoutRequested)
    case accountKindSet(AccountKindSet)
    case roleSet(RoleSet)
    case approvalSet(ApprovalSet)
    case groupChanged(GroupChanged)
    case removalsSet(RemovalsSet)
    case linkedMemberSet(LinkedMemberSet)
    case invitationSet(InvitationSet)
    case serviceTokenSet(ServiceTokenSet)
    case scimUserSet(SCIMUserSet)
    case externalAccountSet(ExternalAccountSet)
    case deviceKeysUploaded(DeviceKeysUploaded)
    case keysClaimed(KeysClaimed)
    case toDeviceSent(ToDeviceSent)
    case toDeviceForwarded(ToDeviceForwarded)
    case deviceListReceived(DeviceListReceived)
    case toDeviceAcknowledged(ToDeviceAcknowledged)
    case crossSigningSet(CrossSigningSet)
    case signaturesAdded(SignaturesAdded)
    case keyBackupSet(KeyBackupSet)
    case keysBackedUp(KeysBackedUp)
    case oneTimeKeysVoided(OneTimeKeysVoided)
    case dehydratedDeviceSet(DehydratedDeviceSet)
    // Uploaded files
    case mediaAwaited(MediaAwaited)
    case mediaStored(MediaStored)
    case mediaRemoved(MediaRemoved)
    case mediaQuarantined(MediaQuarantined)
    case mediaPurgeDeferred(MediaPurgeDeferred)
    case heldFileRetained(HeldFileRetained)
    case pusherSet(PusherSet)
    case eventsPushed(EventsPushed)
    case deliveryCursorSet(DeliveryCursorSet)
    case partitionReconciled(PartitionReconciled)
    case sessionsEnded(SessionsEnded)
    // Delayed events
    case delayedEventScheduled(DelayedEventScheduled)
    case delayedEventRestarted(DelayedEventRestarted)
    case delayedEventRemoved(DelayedEventRemoved)
    case delayedEventDue(DelayedEventDue)
    // Room directory
    case aliasReserved(AliasReserved)
    case aliasConfirmed(AliasConfirmed)
    case aliasRemoved(AliasRemoved)
    // Audit log
    case auditEntryAdded(AuditEntryAdded)
    case checkpointSigned(CheckpointSigned)
    case auditMonthBegun(AuditMonthBegun)
    case auditMetadataSet(AuditMetadataSet)
    case auditEntriesExpired(AuditEntriesExpired)
    // Cross-partition messages
    case outboxQueued(OutboxQueued)
    case outboxReceived(OutboxReceived)
    case outboxAcknowledged(OutboxAcknowledged)
    case keyBlockGranted(KeyBlockGranted)
    case profileUpdateRequested(ProfileUpdateRequested)
    case leaveRequested(LeaveRequested)
    case deviceListChanged(DeviceListChanged)
    // Keys
    case keysCreated(KeysCreated)
    case keysDestroyed(KeysDestroyed)
    case keyLogBegun(KeyLogBegun)
    case keysRewrapped(KeysRewrapped)
    case wrapKeysRetired(WrapKeysRetired)
    // Cluster
    case nodeChanged(NodeChanged)
    case policySet(PolicySet)
    case ipRulesChanged(IPRulesChanged)
    case pendingRuleChangeSet(PendingRuleChangeSet)
    case deviceCodeSet(DeviceCodeSet)
    case cliLoginsSet(CLILoginsSet)
    case joinTokenSet(JoinTokenSet)
    case backupPlanSet(BackupPlanSet)
    case backupWindowSet(BackupWindowSet)
    case backupWindowScheduled(BackupWindowScheduled)
    case alertSilencesSet(AlertSilencesSet)
    case mediaStoreSet(MediaStoreSet)
    case backupDrilled(BackupDrilled)
    case clusterRestored(ClusterRestored)
    case placementSet(PlacementSet)
    indirect case regionRecoverySet(RegionRecoverySet)
    case stopLeaseSet(StopLeaseSet)
    case featureLevelSet(FeatureLevelSet)
    // Integrations
    case integrationSet(IntegrationSet)
    case agentsStopSet(AgentsStopSet)
    case spellingReserved(SpellingReserved)
    case importState(ImportState)
    case tokenImported(TokenImported)
    case accountHome(AccountHome)
    case membershipForwarded(MembershipForwarded)
    // Retention
    case retentionPolicySet(RetentionPolicySet)
    case expiryPauseSet(ExpiryPauseSet)
    case eventsExpired(EventsExpired)
    case messagesExpired(MessagesExpired)
    case rowsSwept(RowsSwept)
    case strippedStateRedacted(StrippedStateRedacted)
    // Raft snapshots
    case snapshotDue(SnapshotDue)
    case snapshotSealed(SnapshotSealed)
    // Log benchmark
    case recordAppended(RecordAppended)
    // Command results
    case commandCompleted(CommandCompleted)
    #if TEST_FEATURE_LEVEL
    case testMarkerSet(TestMarkerSet)
    #endif

    package var payload: any FactPayload {
        switch self {
        case .roomCreated(let fact): fact
        case .eventAppended(let fact): fact
        case .roomPublished(let fact): fact
        case .receiptsSet(let fact): fact
        case .contentReported(let fact): fact
        case .reportClosed(let fact): fact
        case .detectionsChanged(let fact): fact
        case .baselineSet(let fact): fact
        case .legalHoldSet(let fact): fact
        case .holdGraceSet(let fact): fact
        case .mediaPurgeDeferred(let fact): fact
        case .heldFileRetained(let fact): fact
        case .accountCreated(let fact): fact
        case .credentialsChanged(let fact): fact
        case .accountDeactivated(let fact): fact
        case .emailDigestSet(let fact): fact
        case .emailSet(let fact): fact
        case .accountReactivated(let fact): fact
        case .deviceAdded(let fact): fact
        case .deviceRenamed(let fact): fact
        case .devicesRemoved(let fact): fact
        case .tokensRefreshed(let fact): fact
        case .sessionUsed(let fact): fact
        case .profileSet(let fact): fact
        case .accountDataSet(let fact): fact
        case .filterStored(let fact): fact
        case .membershipChanged(let fact): fact
        case .roomForgotten(let fact): fact
        case .loginTokenIssued(let fact): fact
        case .loginTokenSpent(let fact): fact
        case .openIDTokensSet(let fact): fact
        case .assistantUsageSet(let fact): fact
        case .emailQueued(let fact): fact
        case .emailAdvanced(let fact): fact
        case .emailCharged(let fact): fact
        case .agentGrantsSet(let fact): fact
        case .credentialHashesSet(let fact): fact
        case .proposalStored(let fact): fact
        case .proposalDecided(let fact): fact
        case .codesSpent(let fact): fact
        case .factorsSet(let fact): fact
        case .accountLocked(let fact): fact
        case .lockRequested(let fact): fact
        case .logoutRequested(let fact): fact
        case .accountKindSet(let fact): fact
        case .roleSet(let fact): fact
        case .approvalSet(let fact): fact
        case .groupChanged(let fact): fact
        case .removalsSet(let fact): fact
        case .linkedMemberSet(let fact): fact
        case .invitationSet(let fact): fact
        case .serviceTokenSet(let fact): fact
        case .scimUserSet(let fact): fact
        case .externalAccountSet(let fact): fact
        case .deviceKeysUploaded(let fact): fact
        case .keysClaimed(let fact): fact
        case .toDeviceSent(let fact): fact
        case .toDeviceForwarded(let fact): fact
        case .deviceListReceived(let fact): fact
        case .toDeviceAcknowledged(let fact): fact
        case .crossSigningSet(let fact): fact
        case .signaturesAdded(let fact): fact
        case .keyBackupSet(let fact): fact
        case .keysBackedUp(let fact): fact
        case .oneTimeKeysVoided(let fact): fact
        case .dehydratedDeviceSet(let fact): fact
        case .mediaAwaited(let fact): fact
        case .mediaStored(let fact): fact
        case .mediaRemoved(let fact): fact
        case .mediaQuarantined(let fact): fact
        case .pusherSet(let fact): fact
        case .eventsPushed(let fact): fact
        case .deliveryCursorSet(let fact): fact
        case .partitionReconciled(let fact): fact
        case .sessionsEnded(let fact): fact
        case .delayedEventScheduled(let fact): fact
        case .delayedEventRestarted(let fact): fact
        case .delayedEventRemoved(let fact): fact
        case .delayedEventDue(let fact): fact
        case .aliasReserved(let fact): fact
        case .aliasConfirmed(let fact): fact
        case .aliasRemoved(let fact): fact
        case .auditEntryAdded(let fact): fact
        case .checkpointSigned(let fact): fact
        case .auditMonthBegun(let fact): fact
        case .auditMetadataSet(let fact): fact
        case .auditEntriesExpired(let fact): fact
        case .outboxQueued(let fact): fact
        case .outboxReceived(let fact): fact
        case .outboxAcknowledged(let fact): fact
        case .keyBlockGranted(let fact): fact
        case .profileUpdateRequested(let fact): fact
        case .leaveRequested(let fact): fact
        case .deviceListChanged(let fact): fact
        case .keysCreated(let fact): fact
        case .keysDestroyed(let fact): fact
        case .keyLogBegun(let fact): fact
        case .keysRewrapped(let fact): fact
        case .wrapKeysRetired(let fact): fact
        case .nodeChanged(let fact): fact
        case .policySet(let fact): fact
        case .ipRulesChanged(let fact): fact
        case .pendingRuleChangeSet(let fact): fact
        case .deviceCodeSet(let fact): fact
        case .cliLoginsSet(let fact): fact
        case .joinTokenSet(let fact): fact
        case .backupPlanSet(let fact): fact
        case .backupWindowSet(let fact): fact
        case .backupWindowScheduled(let fact): fact
        case .alertSilencesSet(let fact): fact
        case .mediaStoreSet(let fact): fact
        case .backupDrilled(let fact): fact
        case .clusterRestored(let fact): fact
        case .placementSet(let fact): fact
        case .regionRecoverySet(let fact): fact
        case .stopLeaseSet(let fact): fact
        case .featureLevelSet(let fact): fact
        case .integrationSet(let fact): fact
        case .agentsStopSet(let fact): fact
        case .importState(let fact): fact
        case .tokenImported(let fact): fact
        case .spellingReserved(let fact): fact
        case .accountHome(let fact): fact
        case .membershipForwarded(let fact): fact
        case .retentionPolicySet(let fact): fact
        case .expiryPauseSet(let fact): fact
        case .eventsExpired(let fact): fact
        case .messagesExpired(let fact): fact
        case .rowsSwept(let fact): fact
        case .strippedStateRedacted(let fact): fact
        case .snapshotDue(let fact): fact
        case .snapshotSealed(let fact): fact
        case .recordAppended(let fact): fact
        case .commandCompleted(let fact): fact
        #if TEST_FEATURE_LEVEL
        case .testMarkerSet(let fact): fact
        #endif
        }
    }

    /// The lowest feature level at which the fact may be proposed.
    package var requiredLevel: FeatureLevel {
        // The most frequent facts avoid the cost of the existential.
        switch self {
        case .eventAppended(let fact): fact.requiredLevel
        case .commandCompleted(let fact): fact.requiredLevel
        default: payload.requiredLevel
        }
    }

    /// What a point-in-time restore does with the fact.
    package var restoreRule: RestoreRule { payload.restoreRule }

    package func encode(into writer: inout ByteWriter) {
        // The most frequent facts avoid the cost of the existential.
        switch self {
        case .eventAppended(let fact): fact.encodeWithHeader(into: &writer)
        case .commandCompleted(let fact): fact.encodeWithHeader(into: &writer)
        default: payload.encodeWithHeader(into: &writer)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let kind = try reader.u8()
        let version = try reader.u8()
        switch kind {
        case RoomCreated.kind: self = .roomCreated(try read(version, &reader))
        case EventAppended.kind: self = .eventAppended(try read(version, &reader))
        case RoomPublished.kind: self = .roomPublished(try read(version, &reader))
        case ReceiptsSet.kind: self = .receiptsSet(try read(version, &reader))
        case ContentReported.kind: self = .contentReported(try read(version, &reader))
        case ReportClosed.kind: self = .reportClosed(try read(version, &reader))
        case DetectionsChanged.kind: self = .detectionsChanged(try read(version, &reader))
        case BaselineSet.kind: self = .baselineSet(try read(version, &reader))
        case LegalHoldSet.kind: self = .legalHoldSet(try read(version, &reader))
        case HoldGraceSet.kind: self = .holdGraceSet(try read(version, &reader))
        case MediaPurgeDeferred.kind: self = .mediaPurgeDeferred(try read(version, &reader))
        case HeldFileRetained.kind: self = .heldFileRetained(try read(version, &reader))
        case AccountCreated.kind: self = .accountCreated(try read(version, &reader))
        case CredentialsChanged.kind: self = .credentialsChanged(try read(version, &reader))
        case AccountDeactivated.kind: self = .accountDeactivated(try read(version, &reader))
        case EmailDigestSet.kind: self = .emailDigestSet(try read(version, &reader))
        case EmailSet.kind: self = .emailSet(try read(version, &reader))
        case AccountReactivated.kind: self = .accountReactivated(try read(version, &reader))
        case DeviceAdded.kind: self = .deviceAdded(try read(version, &reader))
        case DeviceRenamed.kind: self = .deviceRenamed(try read(version, &reader))
        case DevicesRemoved.kind: self = .devicesRemoved(try read(version, &reader))
        case TokensRefreshed.kind: self = .tokensRefreshed(try read(version, &reader))
        case SessionUsed.kind: self = .sessionUsed(try read(version, &reader))
        case ProfileSet.kind: self = .profileSet(try read(version, &reader))
        case AccountDataSet.kind: self = .accountDataSet(try read(version, &reader))
        case FilterStored.kind: self = .filterStored(try read(version, &reader))
        case MembershipChanged.kind: self = .membershipChanged(try read(version, &reader))
        case RoomForgotten.kind: self = .roomForgotten(try read(version, &reader))
        case LoginTokenIssued.kind: self = .loginTokenIssued(try read(version, &reader))
        case LoginTokenSpent.kind: self = .loginTokenSpent(try read(version, &reader))
        case OpenIDTokensSet.kind: self = .openIDTokensSet(try read(version, &reader))
        case EmailCharged.kind: self = .emailCharged(try read(version, &reader))
        case EmailAdvanced.kind: self = .emailAdvanced(try read(version, &reader))
        case EmailQueued.kind: self = .emailQueued(try read(version, &reader))
        case AssistantUsageSet.kind: self = .assistantUsageSet(try read(version, &reader))
        case AgentGrantsSet.kind: self = .agentGrantsSet(try read(version, &reader))
        case CredentialHashesSet.kind: self = .credentialHashesSet(try read(version, &reader))
        case ProposalStored.kind: self = .proposalStored(try read(version, &reader))
        case ProposalDecided.kind: self = .proposalDecided(try read(version, &reader))
        case CodesSpent.kind: self = .codesSpent(try read(version, &reader))
        case FactorsSet.kind: self = .factorsSet(try read(version, &reader))
        case AccountKindSet.kind: self = .accountKindSet(try read(version, &reader))
        case LogoutRequested.kind: self = .logoutRequested(try read(version, &reader))
        case LockRequested.kind: self = .lockRequested(try read(version, &reader))
        case AccountLocked.kind: self = .accountLocked(try read(version, &reader))
        case RoleSet.kind: self = .roleSet(try read(version, &reader))
        case ServiceTokenSet.kind: self = .serviceTokenSet(try read(version, &reader))
        case GroupChanged.kind: self = .groupChanged(try read(version, &reader))
        case RemovalsSet.kind: self = .removalsSet(try read(version, &reader))
        case LinkedMemberSet.kind: self = .linkedMemberSet(try read(version, &reader))
        case InvitationSet.kind: self = .invitationSet(try read(version, &reader))
        case ApprovalSet.kind: self = .approvalSet(try read(version, &reader))
        case SCIMUserSet.kind: self = .scimUserSet(try read(version, &reader))
        case ExternalAccountSet.kind: self = .externalAccountSet(try read(version, &reader))
        case DeviceKeysUploaded.kind: self = .deviceKeysUploaded(try read(version, &reader))
        case KeysClaimed.kind: self = .keysClaimed(try read(version, &reader))
        case ToDeviceSent.kind: self = .toDeviceSent(try read(version, &reader))
        case ToDeviceForwarded.kind: self = .toDeviceForwarded(try read(version, &reader))
        case DeviceListReceived.kind: self = .deviceListReceived(try read(version, &reader))
        case ToDeviceAcknowledged.kind: self = .toDeviceAcknowledged(try read(version, &reader))
        case CrossSigningSet.kind: self = .crossSigningSet(try read(version, &reader))
        case SignaturesAdded.kind: self = .signaturesAdded(try read(version, &reader))
        case KeyBackupSet.kind: self = .keyBackupSet(try read(version, &reader))
        case KeysBackedUp.kind: self = .keysBackedUp(try read(version, &reader))
        case OneTimeKeysVoided.kind:
            self = .oneTimeKeysVoided(try read(version, &reader))
        case DehydratedDeviceSet.kind:
            self = .dehydratedDeviceSet(try read(version, &reader))
        case MediaAwaited.kind: self = .mediaAwaited(try read(version, &reader))
        case MediaStored.kind: self = .mediaStored(try read(version, &reader))
        case MediaRemoved.kind: self = .mediaRemoved(try read(version, &reader))
        case MediaQuarantined.kind: self = .mediaQuarantined(try read(version, &reader))
        case PusherSet.kind: self = .pusherSet(try read(version, &reader))
        case EventsPushed.kind: self = .eventsPushed(try read(version, &reader))
        case PartitionReconciled.kind: self = .partitionReconciled(try read(version, &reader))
        case SessionsEnded.kind: self = .sessionsEnded(try read(version, &reader))
        case DeliveryCursorSet.kind: self = .deliveryCursorSet(try read(version, &reader))
        case DelayedEventScheduled.kind: self = .delayedEventScheduled(try read(version, &reader))
        case DelayedEventRestarted.kind: self = .delayedEventRestarted(try read(version, &reader))
        case DelayedEventRemoved.kind: self = .delayedEventRemoved(try read(version, &reader))
        case DelayedEventDue.kind: self = .delayedEventDue(try read(version, &reader))
        case AliasReserved.kind: self = .aliasReserved(try read(version, &reader))
        case AliasConfirmed.kind: self = .aliasConfirmed(try read(version, &reader))
        case AliasRemoved.kind: self = .aliasRemoved(try read(version, &reader))
        case AuditEntryAdded.kind: self = .auditEntryAdded(try read(version, &reader))
        case CheckpointSigned.kind: self = .checkpointSigned(try read(version, &reader))
        case AuditMonthBegun.kind: self = .auditMonthBegun(try read(version, &reader))
        case AuditMetadataSet.kind: self = .auditMetadataSet(try read(version, &reader))
        case AuditEntriesExpired.kind: self = .auditEntriesExpired(try read(version, &reader))
        case OutboxQueued.kind: self = .outboxQueued(try read(version, &reader))
        case OutboxReceived.kind: self = .outboxReceived(try read(version, &reader))
        case OutboxAcknowledged.kind: self = .outboxAcknowledged(try read(version, &reader))
        case KeyBlockGranted.kind: self = .keyBlockGranted(try read(version, &reader))
        case ProfileUpdateRequested.kind: self = .profileUpdateRequested(try read(version, &reader))
        case LeaveRequested.kind: self = .leaveRequested(try read(version, &reader))
        case DeviceListChanged.kind: self = .deviceListChanged(try read(version, &reader))
        case KeysCreated.kind: self = .keysCreated(try read(version, &reader))
        case KeysDestroyed.kind: self = .keysDestroyed(try read(version, &reader))
        case KeyLogBegun.kind: self = .keyLogBegun(try read(version, &reader))
        case WrapKeysRetired.kind: self = .wrapKeysRetired(try read(version, &reader))
        case KeysRewrapped.kind: self = .keysRewrapped(try read(version, &reader))
        case NodeChanged.kind: self = .nodeChanged(try read(version, &reader))
        case PolicySet.kind: self = .policySet(try read(version, &reader))
        case IPRulesChanged.kind: self = .ipRulesChanged(try read(version, &reader))
        case PendingRuleChangeSet.kind: self = .pendingRuleChangeSet(try read(version, &reader))
        case DeviceCodeSet.kind: self = .deviceCodeSet(try read(version, &reader))
        case CLILoginsSet.kind: self = .cliLoginsSet(try read(version, &reader))
        case JoinTokenSet.kind: self = .joinTokenSet(try read(version, &reader))
        case BackupPlanSet.kind: self = .backupPlanSet(try read(version, &reader))
        case AlertSilencesSet.kind: self = .alertSilencesSet(try read(version, &reader))
        case BackupWindowSet.kind: self = .backupWindowSet(try read(version, &reader))
        case BackupWindowScheduled.kind: self = .backupWindowScheduled(try read(version, &reader))
        case MediaStoreSet.kind: self = .mediaStoreSet(try read(version, &reader))
        case BackupDrilled.kind: self = .backupDrilled(try read(version, &reader))
        case ClusterRestored.kind: self = .clusterRestored(try read(version, &reader))
        case RegionRecoverySet.kind: self = .regionRecoverySet(try read(version, &reader))
        case PlacementSet.kind: self = .placementSet(try read(version, &reader))
        case StopLeaseSet.kind: self = .stopLeaseSet(try read(version, &reader))
        case FeatureLevelSet.kind: self = .featureLevelSet(try read(version, &reader))
        case IntegrationSet.kind: self = .integrationSet(try read(version, &reader))
        case ImportState.kind: self = .importState(try read(version, &reader))
        case TokenImported.kind: self = .tokenImported(try read(version, &reader))
        case SpellingReserved.kind: self = .spellingReserved(try read(version, &reader))
        case AccountHome.kind: self = .accountHome(try read(version, &reader))
        case MembershipForwarded.kind: self = .membershipForwarded(try read(version, &reader))
        case AgentsStopSet.kind: self = .agentsStopSet(try read(version, &reader))
        case RetentionPolicySet.kind: self = .retentionPolicySet(try read(version, &reader))
        case ExpiryPauseSet.kind: self = .expiryPauseSet(try read(version, &reader))
        case MessagesExpired.kind: self = .messagesExpired(try read(version, &reader))
        case EventsExpired.kind: self = .eventsExpired(try read(version, &reader))
        case RowsSwept.kind: self = .rowsSwept(try read(version, &reader))
        case StrippedStateRedacted.kind: self = .strippedStateRedacted(try read(version, &reader))
        case SnapshotDue.kind: self = .snapshotDue(try read(version, &reader))
        case SnapshotSealed.kind: self = .snapshotSealed(try read(version, &reader))
        case RecordAppended.kind: self = .recordAppended(try read(version, &reader))
        case CommandCompleted.kind: self = .commandCompleted(try read(version, &reader))
        #if TEST_FEATURE_LEVEL
        case TestMarkerSet.kind: self = .testMarkerSet(try read(version, &reader))
        #endif
        default: throw .unknownKind(UInt64(kind))
        }
    }
}

private func read<Payload: FactPayload>(
    _ version: UInt8,
    _ reader: inout ByteReader
) throws(DecodeError) -> Payload {
    try Payload.read(version, from: &reader)
}
