import Encryption
import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals

private let alice: UserID = "@a:t"
private let room: RoomID = "!r:t"
private let time: WallTime = 1_700_000_000_000

/// A fact and its golden bytes, as produced by an independent implementation of
/// `Specs/Formats/Facts.md`.
///
/// The bytes must never change. A new layout needs a new version with its own golden bytes.
struct GoldenFact: Sendable, CustomStringConvertible {
    let fact: Fact
    let hex: String

    var description: String { String("\(fact)".prefix { $0 != "(" }) }

    /// An event with every field set.
    private static let full = StoredEvent(
        eventID: "$e",
        type: "m.room.member",
        stateKey: "@b:t",
        sender: alice,
        originServerTimestamp: time,
        depth: 7,
        previousEvents: ["$p"],
        authEvents: ["$c", "$l"],
        contentHash: [UInt8](repeating: 0xAA, count: 32),
        clear: Array(#"{"membership":"invite"}"#.utf8),
        senderSealed: [1, 2, 3],
        senderKeyID: 300,
        subjectSealed: [4],
        subjectKeyID: 5,
        relation: Relation(kind: "m.thread", eventID: "$root"),
        redacts: "$x",
        redactedBy: "$y",
        device: "DEV",
        transactionID: "txn",
        contentSize: 77
    )

    /// An event with only the required fields set.
    static let bare = StoredEvent(
        eventID: "$m",
        type: "m.room.message",
        stateKey: nil,
        sender: alice,
        originServerTimestamp: 1,
        depth: 2,
        previousEvents: [],
        authEvents: [],
        contentHash: [],
        clear: Array("{}".utf8),
        senderSealed: [],
        senderKeyID: 0,
        contentSize: 0
    )

    private static let receipt = Receipt(
        userID: alice,
        type: "m.read",
        thread: "main",
        eventID: "$e",
        position: 0x0102_0304_0506_0708,
        timestamp: time
    )

    static let all: [GoldenFact] =
        rooms + GoldenAdminAccess.facts + accounts + directory + partitions
        + GoldenReconciliation.facts
        + GoldenDelayedEvents.facts + GoldenDelivery.facts + GoldenIntegrations.facts
        + GoldenImport.facts
        + GoldenAccountHomes.facts
        + GoldenGroups.facts + GoldenEmail.facts + GoldenClaims.facts
        + [GoldenAssistantUsage.fact, GoldenProviderTerms.fact] + GoldenProposals.facts + [
            GoldenAgentGrants.fact
        ]
        + GoldenCredentialHashes.facts + [GoldenRecordedSettings.fact] + GoldenAccountLimits.facts
        + GoldenFileReferences.facts + [GoldenBatches.fact]

    private static let rooms: [GoldenFact] = [
        GoldenFact(
            fact: .roomCreated(
                RoomCreated(roomID: room, version: "11", keyID: 300, creator: alice)
            ),
            hex: "01010421723a74023131ac020440613a74"
        ),
        GoldenFact(
            fact: .eventAppended(EventAppended(roomID: room, event: full)),
            hex: "02010421723a74020224650d6d2e726f6f6d2e6d656d626572010440623a740440613a"
                + "7480d095ffbc3107010224700202246302246c20aaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
                + "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa177b226d656d62657273686970"
                + "223a22696e76697465227d03010203ac0201040501086d2e7468726561640524726f6f"
                + "7401022478010224790103444556010374786e4d"
        ),
        GoldenFact(
            fact: .eventAppended(EventAppended(roomID: room, event: bare)),
            hex: "02010421723a740202246d0e6d2e726f6f6d2e6d657373616765000440613a74010200"
                + "0000027b7d00000000000000000000"
        ),
        GoldenFact(
            fact: .roomPublished(RoomPublished(roomID: room, isPublic: true)),
            hex: "03010421723a7401"
        ),
        GoldenFact(
            fact: .legalHoldSet(LegalHoldSet(roomID: room, hold: LegalHoldRow(placedAt: 300))),
            hex: "ee010421723a7401ac02"
        ),
        GoldenFact(
            fact: .holdGraceSet(HoldGraceSet(roomID: room, endsAt: 300)),
            hex: "c1010421723a7401ac02"
        ),
        GoldenFact(
            fact: .mediaPurgeDeferred(
                MediaPurgeDeferred(MediaRemoved(userID: "@a:t", mediaIDs: ["m"]))
            ),
            hex: "ef010440613a7401016d"
        ),
        GoldenFact(
            fact: .heldFileRetained(
                HeldFileRetained(userID: "@a:t", mediaID: "m", sealed: [7, 8])
            ),
            hex: "f1010440613a74016d020708"
        ),
        GoldenFact(
            fact: .receiptsSet(ReceiptsSet(roomID: room, receipts: [receipt])),
            hex: "14010421723a74010440613a74066d2e72656164046d61696e02246501020304050607"
                + "0880d095ffbc31"
        ),
        GoldenFact(
            fact: .contentReported(
                ContentReported(
                    roomID: ByteString(room),
                    eventID: "$e",
                    userID: alice,
                    reportedAt: time,
                    sealedReason: [8]
                )
            ),
            hex: "15010421723a740224650440613a7480d095ffbc310108"
        ),
        GoldenFact(
            fact: .detectionsChanged(DetectionsChanged(stored: .golden, removed: ["r"])),
            hex: "c90101\(DetectionRow.goldenHex)010172"
        ),
        GoldenFact(
            fact: .baselineSet(BaselineSet(userID: alice, ciphertext: [8])),
            hex: "ca010440613a740108"
        ),
        GoldenFact(
            fact: .reportClosed(
                ReportClosed(roomID: ByteString(room), eventID: "$e", userID: alice)
            ),
            hex: "16010421723a740224650440613a74"
        ),
    ]

    private static let accounts: [GoldenFact] = [
        GoldenFact(
            fact: .accountCreated(
                AccountCreated(
                    userID: alice,
                    keyID: 9,
                    createdAt: time,
                    isAdministrator: true,
                    encryptedCredentials: [1, 2]
                )
            ),
            hex: "1e010440613a740980d095ffbc3101020102"
        ),
        GoldenFact(
            fact: .credentialsChanged(
                CredentialsChanged(userID: alice, encryptedCredentials: [3], passwordVersion: 300)
            ),
            hex: "1f020440613a740103ac02"
        ),
        GoldenFact(
            fact: .accountDeactivated(AccountDeactivated(userID: alice, erased: true)),
            hex: "20010440613a7401"
        ),
        GoldenFact(
            fact: .accountReactivated(AccountReactivated(userID: alice)),
            hex: "4f010440613a74"
        ),
        GoldenFact(
            fact: .accountKindSet(
                AccountKindSet(userID: alice, kind: .external(until: WallTime(milliseconds: 300)))
            ),
            hex: "c2010440613a7480ac02"
        ),
        GoldenFact(
            fact: .emailSet(
                EmailSet(userID: alice, row: EmailRow([1, 2], setAt: 5, isChosenByUser: true))
            ),
            hex: "72010440613a7402010205010000"
        ),
        GoldenFact(
            fact: .emailDigestSet(EmailDigestSet(userID: alice, row: .init(coveredUntil: 5))),
            hex: "bc010440613a74010500"
        ),
        GoldenFact(
            fact: .scimUserSet(
                SCIMUserSet(
                    userID: alice,
                    row: SCIMUserRow(revision: 5, state: .absent, ciphertext: [1, 2])
                )
            ),
            hex: "b6010440613a740502020102"
        ),
        GoldenFact(
            fact: .deviceAdded(
                DeviceAdded(
                    userID: alice,
                    deviceID: "DEV",
                    tokenMAC: [7, 7, 7, 7],
                    createdAt: time,
                    sealedName: [8],
                    networks: [258]
                )
            ),
            hex: "21030440613a7403444556040707070780d095ffbc31010801000000000000010280d095ffbc31"
        ),
        GoldenFact(
            fact: .deviceRenamed(DeviceRenamed(userID: alice, deviceID: "DEV", sealedName: [9])),
            hex: "22010440613a74034445560109"
        ),
        GoldenFact(
            fact: .devicesRemoved(DevicesRemoved(userID: alice, deviceIDs: ["DEV", "POT"])),
            hex: "23010440613a74020344455603504f54"
        ),
        GoldenFact(
            fact: .tokensRefreshed(
                TokensRefreshed(tokenMAC: [7, 7], generation: 300, confirmedAt: time)
            ),
            hex: "3502020707ac0280d095ffbc31"
        ),
        GoldenFact(
            fact: .sessionUsed(
                SessionUsed(tokenMAC: [7, 7], usedAt: time, refreshHistory: RefreshHistory())
            ),
            hex: "a80102070780d095ffbc31000000"
        ),
        GoldenFact(
            fact: .profileSet(ProfileSet(userID: alice, ciphertext: [10])),
            hex: "24010440613a74010a"
        ),
        GoldenFact(
            fact: .accountDataSet(
                AccountDataSet(userID: alice, roomID: room, type: "m.tag", sealed: [11])
            ),
            hex: "25010440613a740421723a74056d2e746167010b"
        ),
        GoldenFact(
            fact: .filterStored(FilterStored(userID: alice, filterID: "f", sealed: [12])),
            hex: "26010440613a740166010c"
        ),
        GoldenFact(
            fact: .membershipChanged(
                MembershipChanged(
                    userID: alice,
                    roomID: room,
                    membership: "invite",
                    eventID: "$e",
                    sender: "@b:t",
                    roomPartition: 3,
                    position: 1_024,
                    strippedState: [bare],
                    isDirect: true
                )
            ),
            hex: "27010440613a740421723a7406696e766974650224650440623a740003000000000000"
                + "0400010202246d0e6d2e726f6f6d2e6d657373616765000440613a740102000000"
                + "027b7d0000000000000000000001"
        ),
        GoldenFact(
            fact: .roomForgotten(RoomForgotten(userID: alice, roomID: room)),
            hex: "28010440613a740421723a74"
        ),
        GoldenFact(
            fact: .loginTokenIssued(
                LoginTokenIssued(
                    userID: alice,
                    tokenMAC: [13],
                    expiresAt: time,
                    passwordVersion: 300
                )
            ),
            hex: "29020440613a74010d80d095ffbc31ac02"
        ),
        GoldenFact(
            fact: .loginTokenSpent(LoginTokenSpent(userID: alice, tokenMAC: [13])),
            hex: "2a010440613a74010d"
        ),
        GoldenFact(
            fact: .openIDTokensSet(
                OpenIDTokensSet(userID: alice, tokens: [ExpiringName([13], until: time)])
            ),
            hex: "2b010440613a7401010d80d095ffbc31"
        ),
        GoldenFact(
            fact: .codesSpent(
                CodesSpent(userID: alice, codes: [ExpiringName([13], until: time)])
            ),
            hex: "43010440613a7401010d80d095ffbc31"
        ),
        GoldenFact(
            fact: .factorsSet(FactorsSet(userID: alice, ciphertext: [1, 2])),
            hex: "44010440613a74020102"
        ),
        GoldenFact(
            fact: .roleSet(RoleSet(userID: alice, row: .golden)),
            hex: "8c010440613a74020101060170ac02010440613a740304"
        ),
        GoldenFact(
            fact: .approvalSet(ApprovalSet(id: "i", row: .golden)),
            hex: "8d010169010221720440613a74ac02000100"
        ),
        GoldenFact(
            fact: .invitationSet(InvitationSet(userID: alice, row: .golden)),
            hex: "b0010440613a740105010440613a74ac02"
        ),
        GoldenFact(
            fact: .serviceTokenSet(ServiceTokenSet(id: "i", row: .golden)),
            hex: "b401016901020102016e060440613a7405ac02010203"
        ),
        GoldenFact(
            fact: .accountLocked(AccountLocked(userID: alice, locks: .byLDAP)),
            hex: "45010440613a7402"
        ),
        GoldenFact(
            fact: .lockRequested(
                LockRequested(
                    QueueLock(
                        LockAccount(userID: alice, for: .byAdministrator, isLocked: true),
                        keyID: 9,
                        home: PartitionID(3)
                    ),
                    at: 5,
                    stage: .locked
                )
            ),
            hex: "06010440613a7401010900030502"
        ),
        GoldenFact(
            fact: .logoutRequested(LogoutRequested(userID: alice, keyID: 9, removesDevices: true)),
            hex: "63010440613a740901"
        ),
        GoldenFact(fact: .auditEntryAdded(AuditEntryAdded(leaf: [1, 2])), hex: "7801020102"),
        GoldenFact(fact: .checkpointSigned(CheckpointSigned(note: "n")), hex: "7901016e"),
        GoldenFact(
            fact: .auditMonthBegun(AuditMonthBegun(MonthKeys(month: 300, names: 2, details: 3))),
            hex: "7a01ac020203"
        ),
        GoldenFact(fact: .auditMetadataSet(AuditMetadataSet("n", [9])), hex: "7b01016e0109"),
        GoldenFact(fact: .auditEntriesExpired(AuditEntriesExpired(count: 256)), hex: "7c018002"),
        GoldenFact(
            fact: .externalAccountSet(ExternalAccountSet("n", userID: alice)),
            hex: "4a01016e010440613a74"
        ),
        GoldenFact(
            fact: .deviceKeysUploaded(
                DeviceKeysUploaded(
                    userID: alice,
                    deviceID: "D",
                    published: Array("{}".utf8),
                    oneTime: [NamedKey(name: "a:1", content: [0x32])],
                    fallbacks: [],
                    forgotten: ["a:0"]
                )
            ),
            hex: "2c010440613a740144027b7d0103613a310132000103613a30"
        ),
        GoldenFact(
            fact: .keysClaimed(
                KeysClaimed(
                    userID: alice,
                    claims: [.init(deviceID: "D", algorithm: "a", position: StreamPosition(5))]
                )
            ),
            hex: "2d010440613a7401014401610000000000000005"
        ),
        GoldenFact(
            fact: .toDeviceSent(
                ToDeviceSent(
                    userID: alice,
                    sender: "@b:t",
                    type: "m.t",
                    deliveries: [.init(deviceIDs: ["D"], sealed: [1, 2])],
                    dropped: [ToDevicePosition(deviceID: "D", position: StreamPosition(5))]
                )
            ),
            hex: "2e010440613a740440623a74036d2e7401010144020102010144"
                + "0000000000000005"
        ),
        GoldenFact(
            fact: .toDeviceAcknowledged(
                ToDeviceAcknowledged(
                    userID: alice,
                    positions: [ToDevicePosition(deviceID: "D", position: StreamPosition(5))]
                )
            ),
            hex: "2f010440613a740101440000000000000005"
        ),
        GoldenFact(
            fact: .crossSigningSet(
                CrossSigningSet(
                    userID: alice,
                    keys: CrossSigningKeys(master: [1], selfSigning: [2, 3]),
                    replacesKeys: true
                )
            ),
            hex: "30010440613a7401010202030001"
        ),
        GoldenFact(
            fact: .signaturesAdded(
                SignaturesAdded(
                    userID: alice,
                    signatures: [
                        KeySignature(target: "@b:t", targetID: "D", keyID: "a:1", signature: "s")
                    ]
                )
            ),
            hex: "31010440613a74010440623a74014403613a310173"
        ),
        GoldenFact(
            fact: .keyBackupSet(
                KeyBackupSet(userID: alice, version: 300, algorithm: "a", authData: [1])
            ),
            hex: "36010440613a74ac0201610101"
        ),
        GoldenFact(
            fact: .pusherSet(
                PusherSet(
                    userID: alice,
                    id: PusherID(app: "app", pushKey: "key"),
                    deviceID: "D",
                    setAt: time,
                    sealed: [1, 2]
                )
            ),
            hex: "38010440613a74" + "93a0fd0febe5b1bf4ae5108558eb282a" + "014480d095ffbc31020102"
        ),
        GoldenFact(
            fact: .eventsPushed(
                EventsPushed(
                    userID: alice,
                    id: PusherID(app: "app", pushKey: "key"),
                    partition: 5,
                    position: 2_048
                )
            ),
            hex: "39010440613a74" + "93a0fd0febe5b1bf4ae5108558eb282a" + "00050000000000000800"
        ),
        GoldenFact(
            fact: .keysBackedUp(
                KeysBackedUp(
                    userID: alice,
                    version: 300,
                    keys: [
                        .init(id: .init(roomID: room, sessionID: "s"), row: nil),
                        .init(
                            id: .init(roomID: room, sessionID: "s"),
                            row: BackedUpKeyRow(
                                firstMessageIndex: 1,
                                forwardedCount: 2,
                                isVerified: true,
                                data: [9]
                            )
                        ),
                    ]
                )
            ),
            hex: "37010440613a74ac02020421723a74017300"
                + "0421723a74017301" + "0102010109"
        ),
        GoldenFact(
            fact: .oneTimeKeysVoided(
                OneTimeKeysVoided(
                    userID: alice,
                    devices: [.init("D", last: NamedKey(name: "a:1", content: [9])), .init("E")]
                )
            ),
            hex: "3a020440613a74" + "02" + "0144" + "0103613a310109" + "0145" + "00"
        ),
        GoldenFact(
            fact: .dehydratedDeviceSet(
                DehydratedDeviceSet(
                    userID: alice,
                    deviceID: "D",
                    createdAt: 300,
                    sealedName: [1],
                    sealedData: [2, 3]
                )
            ),
            hex: "3b010440613a740144ac020101020203"
        ),
        GoldenFact(
            fact: .mediaAwaited(
                MediaAwaited(
                    userID: alice,
                    mediaID: "m",
                    createdAt: time,
                    until: time.adding(milliseconds: 1),
                    expired: ["o"]
                )
            ),
            hex: "6e010440613a74016d80d095ffbc3181d095ffbc3101016f"
        ),
        GoldenFact(
            fact: .mediaStored(
                MediaStored(
                    userID: alice,
                    mediaID: "m",
                    storedAt: time,
                    blob: Digest([UInt8](repeating: 0xAA, count: 32)),
                    size: 300,
                    sealed: [1, 2]
                )
            ),
            hex: "6f010440613a74016d80d095ffbc31" + String(repeating: "aa", count: 32)
                + "ac02020102"
        ),
        GoldenFact(
            fact: .mediaRemoved(MediaRemoved(userID: alice, mediaIDs: ["m", "o"])),
            hex: "70010440613a7402016d016f"
        ),
        GoldenFact(
            fact: .mediaQuarantined(MediaQuarantined(mediaID: "m", isQuarantined: true)),
            hex: "7101016d01"
        ),
        GoldenFact(
            fact: .deviceListChanged(DeviceListChanged(userID: alice, roomID: room)),
            hex: "42010440613a740421723a74"
        ),
    ]

    private static let directory: [GoldenFact] = [
        GoldenFact(
            fact: .aliasReserved(
                AliasReserved(alias: "#n:t", roomID: room, creator: alice, expiresAt: time)
            ),
            hex: "320104236e3a740421723a740440613a7480d095ffbc31"
        ),
        GoldenFact(
            fact: .aliasConfirmed(AliasConfirmed(alias: "#n:t", roomID: room, creator: alice)),
            hex: "330104236e3a740421723a740440613a74"
        ),
        GoldenFact(
            fact: .aliasRemoved(AliasRemoved(alias: "#n:t")),
            hex: "340104236e3a74"
        ),
    ]

    private static let partitions: [GoldenFact] = [
        GoldenFact(
            fact: .toDeviceForwarded(
                ToDeviceForwarded(
                    encrypted: SendToDevice(
                        sender: alice,
                        target: "@b:t",
                        type: "m.t",
                        messages: [.init(deviceID: "D", content: [7])]
                    )
                )
            ),
            hex: "d0010440613a740440623a74036d2e740101440107"
        ),
        GoldenFact(
            fact: .deviceListReceived(DeviceListReceived(userID: alice, sequence: 5)),
            hex: "d7010440613a7405"
        ),
        GoldenFact(
            fact: .outboxQueued(
                // The message is an `AliasRemoved`.
                OutboxQueued(target: 258, message: [0x34, 1, 4, 0x23, 0x6E, 0x3A, 0x74])
            ),
            hex: "3c01010207340104236e3a74"
        ),
        GoldenFact(
            fact: .outboxReceived(OutboxReceived(source: 258, sequence: 300)),
            hex: "3d010102ac02"
        ),
        GoldenFact(
            fact: .outboxAcknowledged(OutboxAcknowledged(target: 258, upTo: 300)),
            hex: "3e010102ac02"
        ),
        GoldenFact(
            fact: .keyBlockGranted(KeyBlockGranted(first: 300, count: 64)),
            hex: "3f01ac0240"
        ),
        GoldenFact(
            fact: .profileUpdateRequested(
                ProfileUpdateRequested(
                    userID: alice,
                    roomID: room,
                    encryptedProfile: [14],
                    userKeyID: 300
                )
            ),
            hex: "40010440613a740421723a74010eac02"
        ),
        GoldenFact(
            fact: .leaveRequested(LeaveRequested(userID: alice, roomID: room, userKeyID: 300)),
            hex: "41010440613a740421723a74ac02"
        ),
        GoldenFact(
            fact: .keysCreated(
                KeysCreated(first: 300, partition: 258, wrapped: [[15], [16, 17]])
            ),
            hex: "4601ac02010202010f021011"
        ),
        GoldenFact(
            fact: .keysDestroyed(KeysDestroyed(keyIDs: [1, 300])),
            hex: "47010201ac02"
        ),
        GoldenFact(
            fact: .keyLogBegun(
                KeyLogBegun(
                    epoch: 3,
                    destroyedUnder: 2,
                    nextKeyID: 300,
                    numbers: [KeyLogBegun.LastNumber(target: 258, last: 300)],
                    queued: [
                        KeyLogBegun.QueuedOutboxMessage(
                            target: 258,
                            sequence: 300,
                            message: [15, 16]
                        )
                    ],
                    group: [18],
                    retired: WrapKeysRetired(epoch: 2, removedNodes: 1)
                )
            ),
            hex: "48010000000300000002ac02010102ac02010102ac02020f1001120000000200000001"
        ),
        GoldenFact(
            fact: .wrapKeysRetired(WrapKeysRetired(epoch: 2, removedNodes: 1)),
            hex: "c0010000000200000001"
        ),
        GoldenFact(
            fact: .keysRewrapped(
                KeysRewrapped(
                    epoch: 3,
                    through: 300,
                    isLast: true,
                    keys: [KeysRewrapped.Key(id: 1, wrapped: [15])],
                    destroyed: [2..<300]
                )
            ),
            hex: "490100000003ac02010101010f0102ac02"
        ),
        GoldenFact(
            fact: .nodeChanged(
                NodeChanged(
                    node: NodeID(258),
                    state: .draining,
                    description: NodeDescription(
                        name: "n3",
                        address: "h:1",
                        region: "eu",
                        zone: "a",
                        key: [1, 2]
                    )
                )
            ),
            hex: "5a020000010202026e3303683a310265750161020102"
        ),
        GoldenFact(
            fact: .joinTokenSet(
                JoinTokenSet(
                    name: "n4",
                    token: JoinToken(hash: [9, 8], expiresAt: 1_700_000_000_000)
                )
            ),
            hex: "5b01026e340102090880d095ffbc31"
        ),
        GoldenFact(
            fact: .joinTokenSet(JoinTokenSet(name: "n4", token: nil)),
            hex: "5b01026e3400"
        ),
        GoldenFact(
            fact: .backupPlanSet(
                BackupPlanSet(
                    target: "/b",
                    plan: BackupPlan(recipient: [9, 8], id: [7], startedAt: 1_700_000_000_000)
                )
            ),
            hex: "5c01022f620102090801070080d095ffbc31"
        ),
        GoldenFact(
            fact: .backupPlanSet(BackupPlanSet(target: "/b", plan: nil)),
            hex: "5c01022f6200"
        ),
        GoldenFact(
            fact: .backupWindowSet(BackupWindowSet(BackupWindowRow(days: 7, shortenedAt: 300))),
            hex: "f60107ac02"
        ),
        GoldenFact(
            fact: .backupWindowScheduled(.init(BackupWindowRow(days: 7, shortenedAt: 300))),
            hex: "f70107ac02"
        ),
        GoldenFact(
            fact: .alertSilencesSet(AlertSilencesSet(AlertSilences([AlertKey(.test, "a"): 300]))),
            hex: "ba01" + "01" + "04746573740161" + "ac02"
        ),
        GoldenFact(
            fact: .regionRecoverySet(
                RegionRecoverySet(
                    RegionRecoveryRow(
                        number: 2,
                        region: "a",
                        fenced: [NodeID(4)],
                        partitions: [PartitionID(9)]
                    )
                )
            ),
            hex: "5401" + "0201610100" + "0104000000" + "0109" + "00"
        ),
        GoldenFact(
            fact: .mediaStoreSet(MediaStoreSet(.golden)),
            hex: "750101" + MediaStoreRow.goldenHex
        ),
        GoldenFact(
            fact: .backupDrilled(BackupDrilled(target: "/b", key: .recovery, drill: .golden)),
            hex: "5d01022f6202010203040506000700080178"
        ),
        GoldenFact(
            fact: .clusterRestored(
                ClusterRestored(
                    timeline: 2,
                    historyID: 9,
                    at: 3,
                    restorePoint: 4,
                    ends: [.init(PartitionID(5), LogIndex(6))]
                )
            ),
            hex: "5e010200000000000000090304"
                + "01000506"
        ),
        GoldenFact(
            fact: .stopLeaseSet(
                StopLeaseSet(StopLease(node: NodeID(2), processStartedAt: 5, expiresAt: 300))
            ),
            hex: "6101" + "010000000205ac02"
        ),
        GoldenFact(
            fact: .placementSet(
                PlacementSet(
                    PlacementRow(
                        policy: PlacementPolicy(homeRegion: "eu", goal: .zone),
                        regions: ["us", "eu"],
                        balancingPausedUntil: 300
                    )
                )
            ),
            hex: "5f010102657502027573026575ac02"
        ),
        GoldenFact(fact: .featureLevelSet(FeatureLevelSet(FeatureLevel(3))), hex: "600103"),
        GoldenFact(
            fact: .snapshotDue(SnapshotDue(layout: RowLayout(8), chunkBytes: 300, time: 5)),
            hex: "e00100000008ac0205"
        ),
        GoldenFact(
            fact: .snapshotSealed(
                SnapshotSealed(index: LogIndex(300), digest: .zero, byteCount: 7)
            ),
            hex: "e101ac02" + String(repeating: "00", count: 32) + "07"
        ),
        GoldenFact(
            fact: .retentionPolicySet(
                RetentionPolicySet(
                    RetentionPolicy(defaultLifetime: 300, bounds: .init(min: 5, max: nil))
                )
            ),
            hex: "e601ac02010500"
        ),
        GoldenFact(fact: .expiryPauseSet(ExpiryPauseSet(isPaused: true)), hex: "e70101"),
        GoldenFact(
            fact: .eventsExpired(
                EventsExpired(
                    roomID: "!r:t",
                    positions: [StreamPosition(5), StreamPosition(300)],
                    end: StreamPosition(301)
                )
            ),
            hex: "e8010421723a740205ac02ad02"
        ),
        GoldenFact(
            fact: .messagesExpired(
                MessagesExpired(
                    EventsExpired(roomID: "!r:t", positions: [StreamPosition(5)], end: .zero),
                    obsolete: [LogIndex(300)]
                )
            ),
            hex: "eb010421723a7401050001ac02"
        ),
        GoldenFact(
            fact: .rowsSwept(
                RowsSwept(
                    SweepRows(commands: [CommandID(high: 1, low: 2)], loginTokenMACs: [[9, 8]]),
                    before: 300
                )
            ),
            hex: "e901010000000000000001000000000000000201020908ac02"
        ),
        GoldenFact(
            fact: .strippedStateRedacted(
                StrippedStateRedacted(
                    roomID: "!r:t",
                    roomVersion: .v11,
                    eventID: "$e",
                    redactionID: "$f",
                    userIDs: ["@a:t"]
                )
            ),
            hex: "ea010421723a74023131022465022466010440613a74"
        ),
        GoldenFact(fact: .recordAppended(RecordAppended(bytes: [9, 8])), hex: "6401020908"),
        GoldenFact(
            fact: .commandCompleted(
                CommandCompleted(
                    command: CommandID(high: 0x0102_0304_0506_0708, low: 9),
                    expiresAt: time,
                    result: CommandResult.event("$e").encoded
                )
            ),
            hex: "50010102030405060708000000000000000980d095ffbc310401022465"
        ),
    ]
}
