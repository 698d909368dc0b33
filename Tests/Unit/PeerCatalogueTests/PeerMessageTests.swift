import Alerting
import BackupFormat
import ClusterReports
import Detectors
import Encryption
import Foundation
import Homeserver
import MatrixModel
import Media
import Partitions
import PeerCatalogue
import Primitives
import Projections
import Raft
import ReleasedKinds
import TestLiterals
import Testing

/// Tests of the wire format of peer messages, as specified in
/// `Specs/Formats/PeerMessages.md`.
@Suite("Peer message encoding")
struct PeerMessageTests {
    /// The golden bytes of each message. Add an entry for every new kind of message.
    private static let golden: [(PeerMessage, String)] = [
        (
            .raft(PartitionID(7), heartbeat),
            "0101" + "0007" + "020700" + "0201050000090000" + "0000"
        ),
        (
            .request(
                PeerRequest(
                    from: NodeID(3),
                    number: 5,
                    ForwardedRequest(
                        partition: PartitionID(7),
                        clock: HybridTimestamp(9),
                        .command(
                            Command(
                                id: CommandID(high: 1, low: 2),
                                resultLifetime: Command.clientLifetime,
                                action: .removeAlias(RemoveAlias(alias: "#n:t"))
                            )
                        )
                    )
                )
            ),
            "0201" + "00000003" + "0000000000000005" + "0100070000000000000009" + "01"
                + "010000000000000001000000000000000280b89929290104236e3a74"
        ),
        (
            .outcome(
                PeerOutcome(
                    PartitionID(7),
                    number: 5,
                    ForwardedOutcome(clock: HybridTimestamp(9), outcome: .unavailable("why"))
                )
            ),
            "0301" + "0007" + "0000000000000005" + "01000000000000000903" + "03776879"
        ),
        (
            service(SharedSettings(["limits.b": "2 MiB", "limits.a": "1"])),
            "0601" + "02" + "086c696d6974732e61" + "0131" + "086c696d6974732e62" + "0532204d6942"
        ),
        (
            .spent(SpentLimit(limit: "report", principal: "@a:t", cost: 3, isRefund: true)),
            "0501" + "067265706f7274" + "0440613a74" + "03" + "01"
        ),
        (
            .typing(PeerTyping(roomID: "!r:t", userID: "@a:t", milliseconds: 300)),
            "0401" + "0421723a74" + "0440613a74" + "ac02"
        ),
        (
            .presence(presence),
            "0701" + "00000003" + "01020304" + "03" + "02" + "ac02"
                + "01" + "00000002" + "01" + "0440613a74" + "c6" + "06" + "ac02" + "026869" + "07"
        ),
        (
            .keyRingSync(
                KeyRingSyncMessage(
                    from: ReplicaID(1),
                    to: ReplicaID(300),
                    report: KeyRingReport(
                        clusterID: [UInt8](repeating: 0xAB, count: 16),
                        edition: KeyRingReport.Edition(generation: 4, rewrapEpoch: 3),
                        floor: 2,
                        epochs: [WrapEpoch(number: 3, fingerprint: 7)]
                    ),
                    acknowledged: KeyRingReport.Edition(generation: 9, rewrapEpoch: 1),
                    needsReply: true
                )
            ),
            "1801" + "01ac02" + "000000000000000900000001" + "01"
                + "01abababababababababababababababab" + "000000000000000400000003"
                + "0000000201" + "000000030000000000000007" + "00"
        ),
        (
            .keyDestruction(
                KeyDestructionRequest(
                    [UInt8](repeating: 0xAB, count: 16),
                    from: ReplicaID(1),
                    to: ReplicaID(300),
                    isDone: false
                )
            ),
            "1901" + "abababababababababababababababab" + "01ac02" + "00"
        ),
        (
            .support(
                .request(
                    SupportRequest(
                        from: NodeID(3),
                        bootEpoch: 2,
                        bootTime: 8,
                        sentNanoseconds: MonotonicTime(nanoseconds: 5),
                        nanoseconds: 9,
                        foundFloor: HybridTimestamp(6),
                        floor: HybridTimestamp(7)
                    )
                )
            ),
            "1002" + "00000003" + "02" + "0000000000000005" + "09"
                + "0000000000000006" + "0000000000000007" + "08"
        ),
        (
            .support(
                .response(
                    SupportResponse(
                        from: NodeID(3),
                        bootEpoch: 2,
                        sentNanoseconds: MonotonicTime(nanoseconds: 5),
                        nanoseconds: 9,
                        epoch: 4
                    )
                )
            ),
            "1101" + "00000003" + "02" + "0000000000000005" + "09" + "04"
        ),
        (
            .heartbeat(
                CoalescedHeartbeat(
                    from: NodeID(3),
                    number: 5,
                    lastReceived: 4,
                    wallTime: 8,
                    floor: HybridTimestamp(6),
                    space: .low,
                    isStopping: true,
                    hasFiles: true,
                    reached: [NodeID(1), NodeID(2)],
                    unreached: [NodeID(4)],
                    replicas: [replica(.follower(ReplicaID(1))), replica(.leader)]
                )
            ),
            "1204" + "00000003" + "0000000000000005" + "0000000000000004" + "08"
                + "0000000000000006" + "01" + "0101" + "020000000100000002" + "0100000004" + "02"
                + "0007" + "02" + "05" + "0101" + "09" + "0000000000000004" + "03"
                + "0007" + "02" + "05" + "03" + "09" + "0000000000000004" + "03"
        ),
        (
            .addReplicas(
                AddReplicaRequest([
                    AddReplicaRequest.Replica(
                        PartitionID(7),
                        ReplicaID(of: NodeID(3), generation: 5)
                    )
                ])
            ),
            "0a01" + "01" + "0007" + "0000000500000003"
        ),
        (
            .repairRequest(
                RepairRequest(
                    PartitionID(7),
                    from: NodeID(3),
                    first: LogIndex(5),
                    last: LogIndex(6)
                )
            ),
            "0b01" + "0007" + "00000003" + "0000000000000005" + "0000000000000006"
        ),
        (
            .repairResponse(
                RepairResponse(
                    PartitionID(7),
                    [Entry(term: Term(5), index: LogIndex(9), payload: [1])]
                )
            ),
            "0c01" + "0007" + "01" + "0509000101"
        ),
        (service(BlobMessage(blob, .offered)), "0d01" + blobHex + "01"),
        (service(BlobMessage(blob, .stored)), "0d01" + blobHex + "02"),
        (
            service(BlobMessage(blob, .chunkRequest(offset: 300, count: 5))),
            "0d01" + blobHex + "03ac0205"
        ),
        (
            service(BlobMessage(blob, .chunk(offset: 300, total: 302, bytes: [1, 2]))),
            "0d01" + blobHex + "04ac02ae02020102"
        ),
        (service(BlobMessage(blob, .missing)), "0d01" + blobHex + "05"),
        (service(BlobMessage(blob, .abandoned)), "0d01" + blobHex + "06"),
        (.latency(latency), "3c01" + "00000003" + "ac02" + "050607" + "01" + "03"),
        (transfer(.request), transferHex + "01"),
        (transfer(.bytes([1, 2])), transferHex + "02" + "020102"),
        (transfer(.missing), transferHex + "03"),
        (service(FileProgress([PartitionID(3): LogIndex(300)])), "3501010003ac02"),
        (service(FilesHeld(7)), "0e01" + "0000000000000007" + "00"),
        (
            service(FilesHeld(7, .init(referenced: 300, missing: 5))),
            "0e01" + "0000000000000007" + "01" + "ac02" + "05"
        ),
        (
            .rowHashes(rowHashes),
            "4d01" + "00000002" + "03312e32"
                + "01" + "0001" + "0000000000000002" + "03" + "ac02" + blobHex + "00000009"
                + "00" + "00" + "01" + "0004" + "0000000000000005" + "06"
        ),
        (
            .snapshotReport(
                SnapshotReport(
                    from: NodeID(2),
                    layout: RowLayout(8),
                    replicas: [
                        PartitionID(1): .init(ReplicaID(2), index: LogIndex(3), .writing),
                        PartitionID(4): .init(ReplicaID(2), index: LogIndex(5), .missed),
                        PartitionID(6): .init(
                            ReplicaID(2),
                            index: LogIndex(7),
                            .written(blob, byteCount: 9)
                        ),
                    ]
                )
            ),
            "1a01000000020000000803000100000000000000020300000400000000000000020502"
                + "000600000000000000020701\(blobHex)09"
        ),
        (
            service(
                ServingReport(
                    isAvailable: true,
                    isCurrent: false,
                    problems: [.outOfSpace, .slowDisk]
                )
            ),
            "2f01010021"
        ),
        (service(AlertGossip([7, 8])), "1f01020708"),
        (service(LocalAlerts([.diskSlow: "e"])), "3201" + "01" + "096469736b5f736c6f77" + "0165"),
        (
            service(activity),
            "2101" + "01000000000700000000000000000000ffff0a01020301"
                + "010440613a74014400000000000000000000ffff0a010203010203ac02"
                + "010440613a74016300"
        ),
        (.shippedEnds(ShippedEnds([PartitionID(3): LogIndex(300)])), "1b01010003ac02"),
        (
            service(nodeReport),
            "1d01" + "03312e32" + "01ac02" + "05060207" + "fffffffffffffffe" + "010000000200000009"
                + "0000000a0000000b" + "010000000c" + "00" + "01030203" + "02" + "0000000d"
        ),
        (
            service(reportWithResources),
            "1d01" + "03312e32" + "01ac02" + "05060207" + "fffffffffffffffe" + "010000000200000009"
                + "0000000a0000000b010000000c0001030203020000000d"
                + "01000000000000000e01000000000000000f0001fffffffffffffffd"
        ),
        (
            service(usageHistory),
            "1e01" + String(repeating: "00", count: 20) + "00000001000000020000000300000004"
                + "00050006" + String(repeating: "00", count: 20 * 286)
        ),
        (
            service(MediaStoreReport.golden),
            "4101" + "0102030405" + "0106" + "01" + "0161" + "0162" + "00" + "01"
                + String(repeating: "00", count: 32) + "ac02000708"
        ),
        (
            service(BackupErrors(["/b": "full", "/a": "away"])),
            "0f01" + "02" + "022f61" + "0461776179" + "022f62" + "0466756c6c"
        ),
        (
            service(
                BackupConfirmation(
                    targetID: [7],
                    signedManifest: [8, 9],
                    failingSince: 300,
                    files: .init(waiting: 3, since: 4)
                )
            ),
            "2801" + "0107" + "020809" + "ac02" + "0304"
        ),
        (
            service(
                AuditDigestReport(
                    index: LogIndex(300),
                    root: .zero,
                    firstMismatch: 5,
                    start: .init(number: 2, found: LogIndex(9))
                )
            ),
            "1301ac02\(String(repeating: "00", count: 32))050209"
        ),
    ]

    private static func service(_ payload: some PeerPayload) -> PeerMessage {
        .service(ServiceMessage(payload))
    }

    private static func decode(_ bytes: ArraySlice<UInt8>) throws(DecodeError) -> PeerMessage {
        try PeerMessage(bytes, services: PeerCatalogue.services)
    }

    /// The type of each golden message, by name.
    private static var types: [String: any PeerPayload.Type] {
        Dictionary(golden.map { type(of: $0.0.payload) }.map { ("\($0)", $0) }) { $1 }
    }

    private static var rowHashes: RowHashReport {
        var report = RowHashReport(from: NodeID(2), release: "1.2")
        report.spans = [
            RowHashReport.Span(
                partition: PartitionID(1),
                replica: ReplicaID(2),
                after: LogIndex(3),
                through: LogIndex(300),
                chain: blob,
                hash: 9
            )
        ]
        report.consents = [.init(partition: PartitionID(4), replica: ReplicaID(5), tick: 6)]
        return report
    }

    private static var nodeReport: NodeReport {
        var report = NodeReport(
            version: "1.2",
            startedAt: WallTime(milliseconds: 1),
            sentAt: WallTime(milliseconds: 300)
        )
        (report.diskFreeBytes, report.diskTotalBytes) = (5, 6)
        report.diskLevel = .critical
        report.certificateExpiresAt = WallTime(milliseconds: 7)
        report.clockOffsetMilliseconds = -2
        report.roundTripMilliseconds = [NodeID(2): 9]
        (report.usage.bucket, report.usage.messages, report.usage.latencyCounts) = (10, 11, [12])
        report.upgrade = .init(levels: .first...FeatureLevel(3), recordedLevel: FeatureLevel(2))
        report.upgrade.requestedLevel = FeatureLevel(3)
        (report.upgrade.allowsAutoFinalization, report.upgrade.snapshotsPaused) = (false, true)
        report.upgrade.healthySeconds = 13
        return report
    }

    private static var reportWithResources: NodeReport {
        var (report, resources) = (nodeReport, NodeResources())
        (resources.cpuPermille, resources.residentBytes) = (14, 15)
        resources.storageGrowthBytesPerDay = -3
        report.resources = resources
        return report
    }

    private static var usageHistory: UsageHistory {
        var (history, bucket) = (UsageHistory(), UsageHistory.Bucket(number: 1))
        (bucket.messages, bucket.activeUsers, bucket.requests) = (2, 3, 4)
        (bucket.latencyP50Tenths, bucket.latencyP99Tenths) = (5, 6)
        history.merge(bucket, at: WallTime(milliseconds: UsageHistory.bucketMilliseconds))
        return history
    }

    private static var activity: PeerActivity {
        let network = IPAddress(ipv4: 0x0A01_0203)
        var activity = Activity()
        activity.logins = [.init(userID: nil, nameHash: 7, network: network, succeeded: true)]
        activity.sessions = [
            .init(userID: "@a:t", deviceID: "D", network: network, amounts: [1, 2, 3, 300])
        ]
        activity.adminActions = [.init(userID: "@a:t", command: "c", isSensitive: false)]
        return PeerActivity(activity)
    }

    private static var latency: LatencyReport {
        var report = LatencyReport(from: NodeID(3))
        (report.diskMilliseconds, report.stallMilliseconds) = (300, 5)
        (report.linkMilliseconds, report.otherLinkMilliseconds) = (6, 7)
        (report.isSlow, report.impairment) = (true, .network)
        return report
    }

    private static var presence: PeerPresence {
        var message = PeerPresence(
            from: NodeID(3),
            bootID: 0x0102_0304,
            .last,
            number: 2,
            knownFor: 300
        )
        message.wants = [NodeID(2)]
        var user = PeerPresence.User("@a:t", .online)
        user.recalled = .unavailable
        user.activeAgo = 5
        user.status = PeerPresence.Status("hi", ago: 300)
        user.published = PeerPresence.Published(.offline, ago: 7)
        message.users = [user]
        return message
    }

    private static let blob = Digest([UInt8](repeating: 0xAA, count: 32))
    private static let blobHex = String(repeating: "aa", count: 32)

    private static let transferHex =
        "1c01" + "0007" + "00000003" + blobHex + "00000005" + "0000000000000009"

    private static func transfer(_ content: SnapshotTransferMessage.Content) -> PeerMessage {
        .snapshotTransfer(
            SnapshotTransferMessage(
                PartitionID(7),
                from: NodeID(3),
                digest: blob,
                part: 5,
                requestedAt: MonotonicTime(nanoseconds: 9),
                content
            )
        )
    }

    private static func replica(_ state: ReplicaHeartbeat.State) -> ReplicaHeartbeat {
        ReplicaHeartbeat(
            partition: PartitionID(7),
            replica: ReplicaID(2),
            term: Term(5),
            state: state,
            commit: LogIndex(9),
            closed: ClosedTimestamp(HybridTimestamp(4), through: LogIndex(3))
        )
    }

    private static var heartbeat: Message {
        var message = Message(.heartbeat, from: ReplicaID(2), to: ReplicaID(1), term: Term(5))
        message.commit = LogIndex(9)
        return message
    }

    @Test("Every peer message matches its golden bytes", arguments: golden)
    func bytes(message: PeerMessage, golden: String) throws {
        #expect(hexadecimal(message.encoded) == golden)
        #expect(try Self.decode(message.encoded[...]) == message)
    }

    @Test("Every type of peer message in the sources has golden bytes")
    func complete() throws {
        let sources = URL(filePath: #filePath + "/../../../../Sources").standardized.path
        var declared: Set<String> = []
        for path in try FileManager.default.subpathsOfDirectory(atPath: sources)
        where path.hasSuffix(".schema") {
            let text = try String(contentsOfFile: sources + "/" + path, encoding: .utf8)
            declared.formUnion(text.matches(of: /(?m)^peer \d+ (\w+)/).map { String($0.1) })
        }
        #expect(declared == Set(Self.types.keys))
    }

    @Test("No two types of peer message have the same kind number")
    func distinctKinds() {
        for (kind, types) in Dictionary(grouping: Self.types, by: { $0.value.kind }) {
            #expect(types.count == 1, "kind \(kind) is used by \(types.map { $0.key })")
        }
    }

    @Test("Exactly the kinds of release 0.10.0 claim the lowest feature level")
    func levels() {
        let kinds = Self.types.values.filter { $0.introduced == .lowest }.map { $0.kind }
        #expect(Set(kinds) == SecondRelease.peerMessages)
    }

    @Test("Unknown kinds, unknown versions, trailing bytes and oversized messages are rejected")
    func refused() throws {
        #expect(throws: DecodeError.unknownKind(0xFF)) { try Self.decode([0xFF, 1, 0]) }
        #expect(throws: DecodeError.unknownVersion(9)) { try Self.decode([2, 9, 0]) }
        let last = Self.golden[2].0.encoded
        #expect(throws: DecodeError.trailingBytes(1)) { try Self.decode((last + [0])[...]) }
        let flood = [UInt8](repeating: 1, count: PeerMessage.bytesMax + 1)
        #expect(throws: DecodeError.self) { try Self.decode(flood[...]) }
    }

    @Test("Mutated messages are either rejected or survive a round trip")
    func garbage() throws {
        var random = SeededGenerator(seed: 11)
        var read = 0
        for _ in 0..<20_000 {
            var bytes = Self.golden[Int(random.next() % UInt64(Self.golden.count))].0.encoded
            for _ in 0...random.next() % 3 {
                bytes[Int(random.next() % UInt64(bytes.count))] =
                    UInt8(truncatingIfNeeded: random.next())
            }
            if random.next() % 4 == 0 {
                bytes.removeLast(Int(random.next() % UInt64(bytes.count)))
            }
            guard let message = try? Self.decode(bytes[...]) else { continue }
            read += 1
            #expect(try Self.decode(message.encoded[...]) == message)
        }
        #expect(read > 1_000, "the test changes too much")
    }
}

extension MediaStoreReport {
    fileprivate static var golden: Self {
        var report = Self()
        (report.revision, report.cachedBytes, report.freeBytes) = (1, 2, 3)
        (report.damagedCount, report.repairedCount, report.filesToMoveBack) = (4, 5, 6)
        (report.waitsForBackup, report.outage, report.failure) = (true, "a", "b")
        report.damaged = [StoredBlob(.zero, size: 300, in: PartitionID(7), at: LogIndex(8))]
        return report
    }
}
