import AuditLog
import Encryption
import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

private let alice: UserID = "@a:t"
private let time: WallTime = 1_700_000_000_000

extension RoleRow {
    static var golden: RoleRow {
        var row = RoleRow(role: .support)
        (row.revision, row.roleGeneration, row.provider) = (2, 1, "p")
        (row.expiresAt, row.departingUntil) = (300, 4)
        row.provisioners = [alice]
        row.provisionedAt = 3
        return row
    }
}

extension InvitationRow {
    static let golden = InvitationRow(serial: 5, role: .owner, creator: alice, expiresAt: 300)
}

extension ServiceTokenRow {
    static let golden = ServiceTokenRow(
        mac: [1, 2],
        name: "n",
        role: .support,
        creator: alice,
        createdAt: 5,
        expiresAt: 300,
        binding: Binding(timelineNumber: 1, roleGeneration: 2, revocationCount: 3)
    )
}

extension ApprovalRow {
    static let golden = ApprovalRow(subject: "!r", requester: alice, requestedAt: 300)
}

/// Tests that compare rows with golden bytes produced by an independent implementation of
/// `Specs/Formats/Keyspace.md`.
///
/// The bytes must never change. A new row layout needs a new version with its own golden bytes.
@Suite("Golden rows")
struct GoldenRowTests {
    private static let eventHex =
        "0202246d0e6d2e726f6f6d2e6d657373616765000440613a740102000000027b7d00000000000000000000"

    @Test(
        "A stored event packs only a canonical URL-safe hash, and preserves every ID",
        arguments: [("A", 33), ("8", 33), ("B", 44), ("+", 44), ("AA", 45)]
    )
    func packedEventID(ending: String, size: Int) throws {
        var event = GoldenFact.bare
        event.eventID = EventID(trusted: "$" + String(repeating: "_", count: 42) + ending)
        event.previousEvents = [event.eventID]
        #expect(Int(event.encoded[1]) == size)
        #expect(try StoredEvent(event.encoded[...]) == event)
        #expect(try EventRow(event.encoded[...]).eventID == event.eventID)
    }

    @Test("An event with an arrival and an early expiry have their golden bytes")
    func arrival() throws {
        var event = GoldenFact.bare
        event.arrival = Arrival(receivedAt: 5, timelineTime: 300, logTime: 7)
        let start = "010302246d0e6d2e726f6f6d2e6d657373616765000440613a74"
        try check(TimelineRow(event), start + "0105ac0207" + "02000000027b7d00000000000000000000")
        try check(EarlyExpiryRow(positions: [StreamPosition(300)], reached: 5), "0101ac0205")
    }

    @Test("An email address and a digest subscription have their golden bytes")
    func emailAddress() throws {
        try check(EmailRow([1, 2], setAt: 5, isChosenByUser: true), "0102010205010000")
        var history = AddressHistory()
        history.record(7, isConfirmed: false)
        history.blockAll()
        try check(EmailRow([], setAt: 5, history: history), "010005000100000000000000070100")
        try check(EmailDigestRow(isSubscribed: false, coveredUntil: 5), "01000500")
    }

    @Test("The rows of backups and restores have their golden bytes")
    func backups() throws {
        let drill = BackupDrill(
            beganAt: 300,
            milliseconds: 2,
            restorePoint: 3,
            entries: 4,
            rows: 5,
            messages: 6,
            partitions: 7,
            firstSkippedPartition: 8,
            errorMessage: "e"
        )
        try check(BackupDrillRow(drill: drill), "01" + "ac020203040506" + "00070008" + "0165")
        let plan = BackupPlan(recipient: [1], id: [2, 3], access: [4], startedAt: 300)
        try check(BackupPlanRow(plan: plan), "01" + "0101" + "020203" + "0104" + "ac02")
        let restored = ClusterRestored(
            timeline: 2,
            historyID: 3,
            at: 300,
            restorePoint: 5,
            ends: [.init(.audit, LogIndex(6))]
        )
        try check(RestorationRow(fact: restored), "01" + "020000000000000003ac0205" + "01fffe06")
    }

    @Test(
        "The rows of a hold's grace period, of relations and of the test level have their golden bytes"
    )
    func smallRows() throws {
        try check(HoldGraceRow(endsAt: 300), "01ac02")
        let targets = RelationTargetsRow(
            parent: StreamPosition(300),
            ancestors: [StreamPosition(5)]
        )
        try check(targets, "01ac020105")
        #if TEST_FEATURE_LEVEL
        try check(TestMarkerRow(7), "010000000000000007")
        #endif
    }

    private func check<R: Row>(_ row: R, _ golden: String) throws {
        #expect(hexadecimal(row.encoded) == golden)
        #expect(try R(bytes(golden)) == row)
        for version in 0...R.version + 1 where version != R.version {
            let other = [version] + bytes(golden).dropFirst()
            #expect(throws: DecodeError.unknownVersion(UInt64(version))) { try R(other) }
        }
        #expect(throws: DecodeError.trailingBytes(1)) { try R(bytes(golden) + [0]) }
    }

    @Test("A row of agents' grants matches its golden bytes")
    func agentGrants() throws { try check(GoldenAgentGrants.row, "01" + GoldenAgentGrants.rowHex) }

    @Test("The row of the media store matches its golden bytes")
    func mediaStore() throws { try check(MediaStoreRow.golden, "01" + MediaStoreRow.goldenHex) }

    @Test("A proposal row matches its golden bytes")
    func proposal() throws { try check(GoldenProposals.row, "01" + GoldenProposals.rowHex) }

    @Test("An assistant usage row matches its golden bytes")
    func assistantUsage() throws {
        try check(GoldenAssistantUsage.row, "01" + GoldenAssistantUsage.rowHex)
    }

    @Test("An integration row matches its golden bytes")
    func integration() throws {
        try check(GoldenIntegrations.row, "01" + GoldenIntegrations.rowHex)
    }

    @Test("IP rule and CLI login rows match their golden bytes")
    func adminAccess() throws {
        try check(GoldenAdminAccess.list, "01" + GoldenAdminAccess.listHex)
        try check(GoldenAdminAccess.pendingChange, "01" + GoldenAdminAccess.pendingChangeHex)
        try check(GoldenAdminAccess.approval, "01" + GoldenAdminAccess.approvalHex)
    }

    @Test("The key of an IP rule row contains the names of the role and the listener")
    func accessListKey() {
        let keys = StateKeys(RowSpace(.control, .first))
        func check(_ scope: IPRuleScope, _ golden: String) {
            #expect(keys.ipRuleSet(scope).bytes == bytes("000001a8") + Array(golden.utf8))
        }
        check(IPRuleScope(), "role=any listener=any")
        check(IPRuleScope(role: .support, listener: .admin), "role=support listener=admin")
        let roles = "owner administrator operator moderator auditor support user bot"
        #expect(Role.allCases.map(\.name).joined(separator: " ") == roles)
        #expect(Listener.allCases.map(\.name) == ["client", "admin", "metrics"])
    }

    @Test("A delivery cursor matches its golden bytes")
    func deliveryCursor() throws {
        let tail = LostTail(recovery: 2, cut: LogIndex(3), restart: LogIndex(4), time: 5)
        try check(ReconciliationRow(completed: 1, lostTail: tail), "01" + "0101" + "02030405")
        try check(GoldenDelivery.cursor, "01" + GoldenDelivery.cursorHex)
        try check(DeliveryCursor(), "01" + "00000000000000000000")
        try check(GoldenDelivery.setAside, "01" + GoldenDelivery.setAsideHex)
        var waiting = DeliveryCursor()
        waiting.pending = [.init(id: "7", events: [])]
        waiting.pending[0].backlog = .init(from: GoldenDelivery.setAside.location, sender: "@a:t")
        waiting.pending[0].backlog?.end = StreamPosition(9)
        waiting.pending[0].backlog?.count = 1
        let backlogHex = "0421723a7408" + "09" + "0440613a74" + "01"
        try check(waiting, "01" + "00000000" + "0101370002" + backlogHex + "0000000000")
    }

    @Test("Audit log rows match their golden bytes")
    func auditLog() throws {
        try check(MonthKeys(month: 300, names: 2, details: 3), "01ac020203")
        var tree = MerkleTree()
        tree.append(.zero)
        try check(AuditTreeRow(tree), "010000000000000001" + String(repeating: "00", count: 32))
    }

    @Test("Partition metadata rows match their golden bytes")
    func partition() throws {
        try check(
            AppliedRow(index: LogIndex(5), term: Term(6), clock: HybridTimestamp(7)),
            "01000000000000000500000000000000060000000000000007"
        )
        try check(GroupRow(since: LogIndex(5), group: [1, 2]), "010000000000000005020102")
        try check(GoldenAdminAccess.policy, "01" + GoldenAdminAccess.policyHex)
        try check(GoldenRecordedSettings.row, "01" + GoldenRecordedSettings.rowHex)
        try check(AlertSilences([AlertKey(.test, "a"): 300]), "0101" + "04746573740161" + "ac02")
        try check(
            CommandResultRow(expiresAt: time, result: CommandResult.done.encoded),
            "0180d095ffbc310100"
        )
        try check(KeyBlockRow(ranges: [5..<7, 300..<301]), "01020507ac02ad02")
        var erasure = KeyErasureRow()
        erasure.destroyedUnder = 1
        erasure.epoch = 2
        erasure.begunAt = LogIndex(9)
        erasure.end = 300
        erasure.through = 200
        erasure.isComplete = true
        erasure.retired = WrapKeysRetired(epoch: 3, removedNodes: 4)
        try check(erasure, "0100000001000000020000000000000009ac02c801010000000300000004")
    }

    @Test("Room rows match their golden bytes")
    func rooms() throws {
        try check(
            RoomRow(number: 1_024, version: "11", keyID: 300, creator: alice),
            "010000000000000400023131ac020440613a74"
        )
        var head = RoomHeadRow(lastEventID: "$e", depth: 300, lastPosition: StreamPosition(2_048))
        head.lastReceipt = LogIndex(3)
        head.isPublic = true
        head.lastRelated = StreamPosition(300)
        head.expiredEnd = StreamPosition(301)
        head.lastExpiry = LogIndex(9)
        head.counts = RoomCounts(
            joined: 4,
            invited: 5,
            members: 300,
            addedByOthers: 6,
            memberBytes: 301,
            entries: 7,
            bytes: 302
        )
        try check(
            head,
            "04022465ac020000000000000800000000000000000300000004000000"
                + "05ac0206ad0207ae0201ac02ad0209"
        )
        try check(
            EventLocationRow(room: 1_024, position: StreamPosition(2_048)),
            "0180088010"
        )
        try check(
            StateRow(position: StreamPosition(2_048), event: GoldenFact.bare),
            "010000000000000800" + Self.eventHex
        )
        try check(StateHistoryRow(eventID: "$e", word: "join"), "01022465046a6f696e")
        try check(
            StateLogRow(type: "m.room.name", stateKey: ""),
            "010b6d2e726f6f6d2e6e616d6500"
        )
        let receipt = Receipt(
            userID: alice,
            type: "m.read",
            thread: "main",
            eventID: "$e",
            position: 2_048,
            timestamp: time
        )
        try check(
            ReceiptRow(index: LogIndex(5), receipt: receipt),
            "0100000000000000050440613a74066d2e72656164046d61696e022465"
                + "000000000000080080d095ffbc31"
        )
        try check(
            ReportRow(index: LogIndex(5), reportedAt: time, sealedReason: [1, 2]),
            "01000000000000000580d095ffbc31020102"
        )
    }

    @Test("Relation rows match their golden bytes")
    func relations() throws {
        var row = RelationRow(GoldenFact.bare, as: "m.thread", to: StreamPosition(1_024))
        row.thread = "$r"
        row.isCounted = true
        row.previous = StreamPosition(2_048)
        try check(
            row,
            "01086d2e7468726561640e6d2e726f6f6d2e6d6573736167650440613a7402246d800801022472018010"
                + "00"
        )
        var summary = RelationSummaryRow()
        summary.replacements = 2
        summary.references = 3
        summary.threaded = 4
        summary.latest = StreamPosition(2_048)
        try check(summary, "010203048010")
    }

    @Test("Pusher rows match their golden bytes")
    func pushers() throws {
        try check(
            PusherRow(deviceID: "D", setAt: time, sealed: [1, 2]),
            "01014480d095ffbc31020102"
        )
    }

    @Test("Control partition rows match their golden bytes")
    func control() throws {
        var description = NodeDescription(name: "n3", address: "h:1", region: "eu", zone: "a")
        description.key = [1, 2]
        try check(
            NodeRow(state: .removed, description: description),
            "0203026e3303683a310265750161020102"
        )
        try check(
            JoinTokenRow(token: JoinToken(hash: [9, 8], expiresAt: time)),
            "0102090880d095ffbc31"
        )
        try check(PlacementRow(regions: ["eu"], balancingPausedUntil: 300), "010001026575ac02")
        try check(
            StopLease(node: NodeID(2), processStartedAt: 5, expiresAt: 300),
            "010000000205ac02"
        )
        try check(FeatureLevelRow(FeatureLevel(3)), "0103")
    }

    @Test("The row of the last Raft snapshot matches its golden bytes")
    func snapshot() throws {
        var row = SnapshotRow()
        (row.index, row.time, row.expiredBytes) = (LogIndex(300), 5, 6)
        (row.isSealed, row.byteCount) = (true, 7)
        try check(row, "01ac0205060107")
    }

    @Test("Role, approval, invitation and service token rows match their golden bytes")
    func roles() throws {
        try check(RoleRow.golden, "01020101060170ac02010440613a740304")
        try check(RoleRow(), "010000000000000000")
        try check(ApprovalRow.golden, "010221720440613a74ac02000100")
        var command = ApprovalRow.golden
        command.purpose = .command("c", .chat, assigning: .owner)
        command.approver = alice
        try check(command, "010221720440613a74ac0200030163046368617401010440613a74")
        try check(InvitationRow.golden, "0105010440613a74ac02")
        try check(ServiceTokenRow.golden, "01020102016e060440613a7405ac02010203")
    }

    @Test("The rows of the email queue match their golden bytes")
    func emailQueue() throws {
        try check(GoldenClaims.reservation, "010705")
        try check(NoticeRow(dueAt: 5, ciphertext: [1, 2]), "0105020102")
        let row = QueuedEmailRow(GoldenEmail.header, GoldenEmail.refused, ciphertext: [1, 2])
        try check(row, "01040105ac02010209a604020102")
        try check(EmailChargesRow([5, 300]), "010205ac02")
    }

    @Test("A detection row matches its golden bytes")
    func detection() throws { try check(DetectionRow.golden, "01" + DetectionRow.goldenHex) }

    @Test("Account and alias rows match their golden bytes")
    func accounts() throws {
        var account = AccountRow(
            keyID: 300,
            createdAt: time,
            isAdministrator: true,
            isDeactivated: false,
            encryptedCredentials: [1, 2, 3]
        )
        account.passwordVersion = 300
        account.networks = [258]
        account.restrictions = .byLDAP
        try check(account, "03ac0280d095ffbc31010003010203ac0201000000000000010202")
        try check(
            DeviceRow(tokenMAC: [9, 8], createdAt: time, sealedName: [4]),
            "0102090880d095ffbc310104"
        )
        try check(
            DeviceRow(tokenMAC: [9, 8], createdAt: time, sealedName: [4], serviceCredential: "c"),
            "0102090880d095ffbc310104" + "01" + "0163"
        )
        var token = TokenRow(userID: alice, deviceID: "DEV", refreshGeneration: 300)
        token.refreshedAt = time
        (token.loggedInAt, token.usedAt) = (1, 2)
        token.refreshHistory.record(.init(generation: 5, parent: 4), latestUsed: 6, now: 3)
        try check(token, "040440613a7403444556ac0280d095ffbc310102050306")
        token.hasEnded = true
        try check(token, "040440613a7403444556ac0280d095ffbc310102050306" + "01")
        try check(EncryptedRow(index: LogIndex(5), ciphertext: [1, 2]), "010000000000000005020102")
        try check(ExternalAccountRow(userID: "@a:t"), "010440613a74")
        try check(AccountDataUsageRow(items: 3, bytes: 300), "0103ac02")
        try check(
            MembershipRow(
                index: LogIndex(5),
                entered: LogIndex(4),
                membership: "invite",
                previous: "leave",
                eventID: "$e",
                sender: "@b:t",
                roomPartition: PartitionID(7),
                position: StreamPosition(2_048),
                isForgotten: false,
                isDirect: true,
                strippedState: [GoldenFact.bare]
            ),
            "010000000000000005000000000000000406696e76697465056c656176650224650440623a74"
                + "00070000000000000800000101" + Self.eventHex
        )
        var loginToken = LoginTokenRow(userID: alice, expiresAt: time, passwordVersion: 0)
        loginToken.passwordVersion = 300
        try check(loginToken, "020440613a7480d095ffbc31ac02")
        try check(
            ExpiringNamesRow([ExpiringName([1, 2], until: time)]),
            "010102010280d095ffbc31"
        )
        try check(
            AliasRow(roomID: "!r:t", creator: alice, isConfirmed: false, expiresAt: time),
            "010421723a740440613a740080d095ffbc31"
        )
    }

    @Test("The plaintext encoding of authentication factors matches its golden bytes")
    func factors() throws {
        var factors = Factors()
        factors.authenticator = .init(secret: [1, 2], lastStep: 300)
        factors.passkeys = [
            .init(id: [5], publicKey: [6], signCount: 7, name: "k", createdAt: time)
        ]
        factors.recoveryCodes = [[1]]
        factors.appPasswords = [.init(mac: [3], name: "bot", createdAt: time, expiresAt: 0)]
        factors.appPasswords[0].devices = ["DEV"]
        factors.identities = [ExternalIdentity(provider: "idp", subject: "s")]
        factors.usedChallenges = [ExpiringName([9], until: time)]
        factors.userLinks = factors.identities
        factors.identityStatuses = [
            IdentityStatus(of: factors.identities[0], confirmedAt: time, refreshToken: "r")
        ]
        let golden =
            "0301020102ac02010105010600000007016b80d095ffbc3101010101010303626f7480d095ffbc31"
            + "0001034445560103696470017301010980d095ffbc31000103696470017300"
            + "0103696470017380d095ffbc3101017200"
        #expect(hexadecimal(factors.withVersion()) == golden)
        #expect(try Factors(versioned: bytes(golden)[...]) == factors)
    }

    @Test("Device key and to-device message rows match their golden bytes")
    func devices() throws {
        let key = NamedKey(name: "a:1", content: [0x32])
        try check(
            DeviceKeysRow(published: Array("{}".utf8), fallbacks: [key]),
            "01027b7d0103613a310132"
        )
        try check(
            DeviceKeysRow(closure: InboxClosure(senders: ["@b:t"])),
            "010000" + "01" + "010440623a74"
        )
        try check(
            KeyBackupRow(algorithm: "a", authData: [1], measuredBytes: 5),
            "01016101010000" + "0105"
        )
        try check(OneTimeKeyRow(key), "0103613a310132")
        try check(
            OneTimeKeyNameRow(position: StreamPosition(5), digest: 6),
            "0100000000000000050000000000000006"
        )
        var counts = DeviceCountsRow(since: LogIndex(7))
        counts.oneTime = ["a": 2]
        counts.unusedFallbacks = ["b"]
        counts.waiting = 3
        counts.waitingBytes = 5
        counts.dropped = 4
        try check(counts, "0107010161020101620305" + "04")
        try check(
            CrossSigningKeys(master: [1], selfSigning: [2, 3], userSigning: []),
            "0101010202" + "0300"
        )
        try check(
            KeyBackupRow(algorithm: "a", authData: [1], count: 2, changes: 300),
            "010161010102ac02"
        )
        try check(
            BackedUpKeyRow(firstMessageIndex: 1, forwardedCount: 2, isVerified: true, data: [9]),
            "010102010109"
        )
        try check(DehydratedDeviceRow(deviceID: "D", sealedData: [1, 2]), "010144020102")
        try check(
            ToDeviceRow(sender: "@b:t", type: "m.t", sealed: [1, 2]),
            "010440623a74036d2e74020102"
        )
    }

    @Test("Media rows match their golden bytes")
    func media() throws {
        let (blob, digits) = (
            Digest([UInt8](repeating: 0xAA, count: 32)), String(repeating: "aa", count: 32)
        )
        try check(
            MediaRow(
                userID: alice,
                createdAt: time,
                content: .awaited(until: time.adding(milliseconds: 1))
            ),
            "010440613a7480d095ffbc31000081d095ffbc31"
        )
        let media = StoredMedia(blob: blob, size: 300, index: LogIndex(5), sealed: [1, 2])
        try check(
            MediaRow(userID: alice, createdAt: time, isQuarantined: true, content: .stored(media)),
            "010440613a7480d095ffbc310101\(digits)ac020000000000000005020102"
        )
        let details = MediaDetails(key: [7], type: "image/png", name: "p")
        #expect(hexadecimal(details.withVersion()) == "01010709696d6167652f706e670170")
        var counts = MediaUsageRow()
        (counts.files, counts.bytes) = (2, 300)
        counts.awaited = [.init(mediaID: "m", until: time)]
        try check(counts, "0102ac0201016d80d095ffbc31")
        try check(BlobChangeRow(size: 300), "0101ac02")
        try check(BlobChangeRow(size: nil), "010000")
        let (referrer, hex) = (GoldenFileReferences.referrer, GoldenFileReferences.referrerHex)
        try check(FileReferenceRow(referrer: referrer, standing: .shared), "01\(hex)04")
        try check(
            UnsettledReference(
                referrer: referrer,
                author: alice,
                file: GoldenFileReferences.mention
            ),
            "01\(hex)0440613a74\(GoldenFileReferences.mentionHex)"
        )
        try check(FileListingRow(partitions: [PartitionID(3)]), "01010003")
        try check(FileIndexProgressRow(progress: .complete, start: LogIndex(7)), "010307")
    }
}
