import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests the golden bytes of facts, entry bodies and command results, and their decoding errors.
@Suite("Golden facts")
struct GoldenFactTests {
    private func encode(_ fact: Fact) -> [UInt8] {
        var writer = ByteWriter()
        fact.encode(into: &writer)
        return writer.bytes
    }

    @Test("A fact encodes to and decodes from its golden bytes", arguments: GoldenFact.all)
    func roundTrip(golden: GoldenFact) throws {
        #expect(hexadecimal(encode(golden.fact)) == golden.hex)
        var reader = ByteReader(bytes(golden.hex))
        #expect(try Fact(from: &reader) == golden.fact)
        try reader.expectEnd()
    }

    /// The switch has no default, so a new kind causes a compile error here as a reminder to add
    /// golden bytes.
    private func name(_ fact: Fact) -> String {
        switch fact {
        case .roomCreated: "roomCreated"
        case .eventAppended: "eventAppended"
        case .roomPublished: "roomPublished"
        case .legalHoldSet: "legalHoldSet"
        case .holdGraceSet: "holdGraceSet"
        case .mediaPurgeDeferred: "mediaPurgeDeferred"
        case .receiptsSet: "receiptsSet"
        case .contentReported: "contentReported"
        case .reportClosed: "reportClosed"
        case .detectionsChanged: "detectionsChanged"
        case .baselineSet: "baselineSet"
        case .accountCreated: "accountCreated"
        case .credentialsChanged: "credentialsChanged"
        case .accountDeactivated: "accountDeactivated"
        case .deviceAdded: "deviceAdded"
        case .deviceRenamed: "deviceRenamed"
        case .devicesRemoved: "devicesRemoved"
        case .tokensRefreshed: "tokensRefreshed"
        case .sessionUsed: "sessionUsed"
        case .profileSet: "profileSet"
        case .accountDataSet: "accountDataSet"
        case .filterStored: "filterStored"
        case .membershipChanged: "membershipChanged"
        case .roomForgotten: "roomForgotten"
        case .loginTokenIssued: "loginTokenIssued"
        case .loginTokenSpent: "loginTokenSpent"
        case .openIDTokensSet: "openIDTokensSet"
        case .assistantUsageSet: "assistantUsageSet"
        case .agentGrantsSet: "agentGrantsSet"
        case .credentialHashesSet: "credentialHashesSet"
        case .proposalStored: "proposalStored"
        case .proposalDecided: "proposalDecided"
        case .codesSpent: "codesSpent"
        case .factorsSet: "factorsSet"
        case .roleSet: "roleSet"
        case .approvalSet: "approvalSet"
        case .invitationSet: "invitationSet"
        case .serviceTokenSet: "serviceTokenSet"
        case .accountLocked: "accountLocked"
        case .auditEntryAdded: "auditEntryAdded"
        case .checkpointSigned: "checkpointSigned"
        case .auditMonthBegun: "auditMonthBegun"
        case .auditMetadataSet: "auditMetadataSet"
        case .externalAccountSet: "externalAccountSet"
        case .deviceKeysUploaded: "deviceKeysUploaded"
        case .keysClaimed: "keysClaimed"
        case .toDeviceSent: "toDeviceSent"
        case .toDeviceAcknowledged: "toDeviceAcknowledged"
        case .crossSigningSet: "crossSigningSet"
        case .signaturesAdded: "signaturesAdded"
        case .keyBackupSet: "keyBackupSet"
        case .keysBackedUp: "keysBackedUp"
        case .oneTimeKeysVoided: "oneTimeKeysVoided"
        case .dehydratedDeviceSet: "dehydratedDeviceSet"
        case .mediaAwaited: "mediaAwaited"
        case .mediaStored: "mediaStored"
        case .mediaRemoved: "mediaRemoved"
        case .mediaQuarantined: "mediaQuarantined"
        case .pusherSet: "pusherSet"
        case .eventsPushed: "eventsPushed"
        case .deliveryCursorSet: "deliveryCursorSet"
        case .delayedEventScheduled: "delayedEventScheduled"
        case .delayedEventRestarted: "delayedEventRestarted"
        case .delayedEventRemoved: "delayedEventRemoved"
        case .delayedEventDue: "delayedEventDue"
        case .deviceListChanged: "deviceListChanged"
        case .aliasReserved: "aliasReserved"
        case .aliasConfirmed: "aliasConfirmed"
        case .aliasRemoved: "aliasRemoved"
        case .outboxQueued: "outboxQueued"
        case .outboxReceived: "outboxReceived"
        case .outboxAcknowledged: "outboxAcknowledged"
        case .keyBlockGranted: "keyBlockGranted"
        case .profileUpdateRequested: "profileUpdateRequested"
        case .leaveRequested: "leaveRequested"
        case .keysCreated: "keysCreated"
        case .keysDestroyed: "keysDestroyed"
        case .keyLogBegun: "keyLogBegun"
        case .keysRewrapped: "keysRewrapped"
        case .wrapKeysRetired: "wrapKeysRetired"
        case .nodeChanged: "nodeChanged"
        case .ipRulesChanged: "ipRulesChanged"
        case .pendingRuleChangeSet: "pendingRuleChangeSet"
        case .deviceCodeSet: "deviceCodeSet"
        case .cliLoginsSet: "cliLoginsSet"
        case .joinTokenSet: "joinTokenSet"
        case .backupPlanSet: "backupPlanSet"
        case .backupWindowSet: "backupWindowSet"
        case .alertSilencesSet: "alertSilencesSet"
        case .backupDrilled: "backupDrilled"
        case .clusterRestored: "clusterRestored"
        case .placementSet: "placementSet"
        case .featureLevelSet: "featureLevelSet"
        case .integrationSet: "integrationSet"
        case .agentsStopSet: "agentsStopSet"
        case .retentionPolicySet: "retentionPolicySet"
        case .expiryPauseSet: "expiryPauseSet"
        case .eventsExpired: "eventsExpired"
        case .rowsSwept: "rowsSwept"
        case .strippedStateRedacted: "strippedStateRedacted"
        case .snapshotDue: "snapshotDue"
        case .snapshotSealed: "snapshotSealed"
        case .recordAppended: "recordAppended"
        case .commandCompleted: "commandCompleted"
        #if TEST_FEATURE_LEVEL
        case .testMarkerSet: "testMarkerSet"
        #endif
        }
    }

    @Test("Every decodable fact kind has golden bytes")
    func complete() {
        let golden = Set(GoldenFact.all.map { bytes($0.hex)[0] })
        // Decoding an empty body shows whether a kind with this number exists.
        let known = releaseKinds.filter { kind in
            var reader = ByteReader([kind, 1])
            do {
                _ = try Fact(from: &reader)
                return true
            } catch {
                if case .unknownKind = error as? DecodeError { return false }
                return true
            }
        }
        #expect(golden.sorted() == known)
        #expect(Set(GoldenFact.all.map { name($0.fact) }).count == known.count)
    }

    @Test("Decoding rejects a fact with an unknown version", arguments: GoldenFact.all)
    func versions(golden: GoldenFact) {
        var other = bytes(golden.hex)
        other[1] += 1
        var reader = ByteReader(other)
        #expect(throws: DecodeError.unknownVersion(UInt64(other[1]))) {
            try Fact(from: &reader)
        }
    }

    @Test("Decoding rejects every truncated fact", arguments: GoldenFact.all)
    func short(golden: GoldenFact) {
        let whole = bytes(golden.hex)
        for count in 0..<whole.count {
            var reader = ByteReader(Array(whole[..<count]))
            #expect(throws: DecodeError.self) { try Fact(from: &reader) }
        }
    }

    @Test("An entry body consists of a version, a count and the concatenated facts")
    func entry() throws {
        let removed = Fact.aliasRemoved(AliasRemoved(alias: "#n:t"))
        let forgotten = Fact.roomForgotten(RoomForgotten(userID: "@a:t", roomID: "!r:t"))
        let golden = "0102340104236e3a7428010440613a740421723a74"
        #expect(hexadecimal(EntryBody.encode([removed, forgotten])) == golden)
        #expect(try EntryBody.decode(bytes(golden)[...]) == [removed, forgotten])
    }

    @Test(
        "A command result encodes to and decodes from its golden bytes",
        arguments: [
            (CommandResult.done, "00"), (.event("$e"), "01022465"),
            (.room("!r:t"), "020421723a74"), (.device("DEV"), "0303444556"), (.text("x"), "040178"),
        ]
    )
    func results(result: CommandResult, golden: String) throws {
        #expect(hexadecimal(result.encoded) == golden)
        #expect(try CommandResult(bytes(golden)) == result)
    }
}

/// The kinds of facts and commands that a release may use. Kind 254 belongs to the test-only level.
let releaseKinds = (UInt8.min...UInt8.max).filter { $0 != 254 }
