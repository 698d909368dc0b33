import AuditLog
import Encryption
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import TestLiterals

private let alice: UserID = "@a:t"
private let room: RoomID = "!r:t"
private let time: WallTime = 1_700_000_000_000
private let empty = Array("{}".utf8)
private let anna = Member(userID: alice, keyID: 300, displayName: "Anna", avatarURL: nil)
private let draft = AuditEntryDraft(
    AuditEvent("a", actor: alice, details: [AuditDetail("n", "v")]),
    month: MonthKeys(month: 1, names: 2, details: 3),
    actorKey: 4
)
private let phone = AddDevice(
    userID: alice,
    deviceID: "DEV",
    tokenMAC: [9, 8],
    displayName: "Phone"
)

/// A command and its golden bytes, from the kind onwards, as produced by an independent
/// implementation of `Specs/Formats/Commands.md`.
///
/// The bytes must never change. A new layout needs a new version with its own golden bytes.
struct GoldenCommand: Sendable, CustomStringConvertible {
    let action: Command.Action
    let hex: String

    var description: String { String("\(action)".prefix { $0 != "(" }) }

    static let all: [GoldenCommand] =
        rooms + GoldenAdminAccess.commands + accounts + directory + partitions
        + GoldenReconciliation.commands
        + GoldenDelayedEvents.commands + GoldenDelivery.commands + GoldenIntegrations.commands
        + GoldenImport.commands
        + GoldenAccountHomes.commands
        + GoldenGroups.commands + GoldenEmail.commands + GoldenClaims.commands
        + [GoldenAssistantUsage.command, GoldenProviderTerms.command] + GoldenProposals.commands
        + GoldenAgentGrants.commands
        + GoldenCredentialHashes.commands + [
            GoldenRecordedSettings.command, GoldenAccountLimits.command,
        ]
        + GoldenFileReferences.commands + [GoldenBatches.command]

    private static let rooms: [GoldenCommand] = [
        GoldenCommand(
            action: .upgradeRoom(
                UpgradeRoom(
                    roomID: room,
                    step: .replace(
                        with: CreateRoom(
                            creator: anna,
                            version: .v12,
                            roomID: nil,
                            events: [],
                            isPublic: false,
                            alias: nil,
                            isDirect: false
                        ),
                        tombstone: "$e"
                    )
                )
            ),
            hex: "c8010421723a7400" + "0440613a74ac020104416e6e6100" + "0231320000000000"
                + "01022465"
        ),
        GoldenCommand(
            action: .upgradeRoom(
                UpgradeRoom(
                    roomID: room,
                    step: .complete(by: anna, events: [EventIntent(type: "t", content: empty)])
                )
            ),
            hex: "c8010421723a7401" + "0440613a74ac020104416e6e6100" + "01017400027b7d000000"
        ),
        GoldenCommand(
            action: .createRoom(
                CreateRoom(
                    creator: anna,
                    version: .v11,
                    roomID: room,
                    events: [
                        EventIntent(type: "m.room.create", stateKey: "", content: empty),
                        EventIntent(
                            type: "m.room.member",
                            stateKey: ByteString(alice),
                            content: empty,
                            subject: anna
                        ),
                    ],
                    isPublic: true,
                    alias: "#n:t",
                    isDirect: false
                )
            ),
            hex: "01010440613a74ac020104416e6e6100023131010421723a74020d6d2e726f6f6d2e63"
                + "72656174650100027b7d0000000d6d2e726f6f6d2e6d656d626572010440613a74027b"
                + "7d0000010440613a74ac020104416e6e6100010104236e3a7400"
        ),
        GoldenCommand(
            action: .sendEvent(
                SendEvent(
                    roomID: room,
                    sender: alice,
                    senderKeyID: 300,
                    deviceID: "DEV",
                    transactionID: "txn",
                    draft: EventIntent(
                        type: "m.room.message",
                        content: empty,
                        relation: Relation(kind: "m.thread", eventID: "$root"),
                        redacts: "$x"
                    ),
                    returnsRoomID: true,
                    isDirect: false,
                    requiredMemberships: [.leave, .invite]
                )
            ),
            hex: "02010421723a740440613a74ac020103444556010374786e0e6d2e726f6f6d2e6d6573"
                + "7361676500027b7d01086d2e7468726561640524726f6f7401022478000100020002"
        ),
        GoldenCommand(
            action: .publishRoom(PublishRoom(roomID: room, userID: alice, isPublic: true)),
            hex: "03010421723a740440613a7401"
        ),
        GoldenCommand(
            action: .reportContent(
                ReportContent(
                    roomID: ByteString(room),
                    eventID: "$e",
                    userID: alice,
                    userKeyID: 300,
                    reason: "Spam"
                )
            ),
            hex: "04010421723a740224650440613a74ac02045370616d"
        ),
        GoldenCommand(
            action: .recordDetection(RecordDetection(.golden, .golden, keyID: 7)),
            hex: "c901\(DetectionRow.goldenHex)\(Detection.goldenHex)07"
        ),
        GoldenCommand(action: .dismissDetection(DismissDetection(id: "i")), hex: "ca010169"),
        GoldenCommand(action: .expireDetections(ExpireDetections()), hex: "cb01"),
        GoldenCommand(
            action: .setBaseline(SetBaseline(userID: alice, content: [8])),
            hex: "cc010440613a740108"
        ),
        GoldenCommand(
            action: .closeReport(
                CloseReport(
                    roomID: ByteString(room),
                    eventID: nil,
                    userID: alice,
                    index: LogIndex(5)
                )
            ),
            hex: "05010421723a74000440613a740000000000000005"
        ),
    ]

    private static let accounts: [GoldenCommand] = [
        GoldenCommand(
            action: .createAccount(
                CreateAccount(
                    userID: alice,
                    passwordHash: "$h$",
                    isAdministrator: true,
                    device: phone
                )
            ),
            hex: "14020440613a740324682401010440613a7403444556020908010550686f6e65"
                + "000000000000000000"
        ),
        GoldenCommand(
            action: .resetPassword(
                ResetPassword(userID: alice, passwordHash: "$h$", linkHash: [7])
            ),
            hex: "ce010440613a74032468240107"
        ),
        GoldenCommand(
            action: .changePassword(
                ChangePassword(userID: alice, passwordHash: "$h$", isRehash: true)
            ),
            hex: "15030440613a740324682401"
        ),
        GoldenCommand(
            action: .revokeCredentials(
                RevokeCredentials(
                    userID: alice,
                    passwordHash: "$h$",
                    retainedDevice: "DEV",
                    resetsFactors: true
                )
            ),
            hex: "3e010440613a740103246824010344455601"
        ),
        GoldenCommand(
            action: .deactivateAccount(DeactivateAccount(userID: alice, erase: true)),
            hex: "16010440613a7401"
        ),
        GoldenCommand(
            action: .reactivateAccount(ReactivateAccount(userID: alice)),
            hex: "4f010440613a74"
        ),
        GoldenCommand(
            action: .setAccountKind(SetAccountKind(AccountKindSet(userID: alice, kind: .staff))),
            hex: "c2010440613a7440"
        ),
        GoldenCommand(
            action: .setEmail(SetEmail(of: alice, to: EmailAddress("A@t"))),
            hex: "72010440613a7401036140740000"
        ),
        GoldenCommand(
            action: .setEmailDigest(
                SetEmailDigest(
                    of: alice,
                    from: .init(),
                    to: .init(isSubscribed: false, coveredUntil: 5)
                )
            ),
            hex: "bc010440613a7401000000050000"
        ),
        GoldenCommand(
            action: .setSCIMUser(
                SetSCIMUser(of: alice, replacing: 5, state: .present, attributes: [0x7B, 0x7D])
            ),
            hex: "b6010440613a740501027b7d"
        ),
        GoldenCommand(
            action: .setProfile(
                SetProfile(
                    userID: alice,
                    displayName: nil,
                    avatarURL: "mxc://t/a",
                    replacing: LogIndex(300)
                )
            ),
            hex: "17030440613a741a7b226176617461725f75726c223a226d78633a2f2f742f61227d0101ac02"
        ),
        GoldenCommand(
            action: .issueLoginToken(
                IssueLoginToken(userID: alice, tokenMAC: [1, 2], expiresAt: time)
            ),
            hex: "18010440613a7402010280d095ffbc31"
        ),
        GoldenCommand(
            action: .spendLoginToken(SpendLoginToken(tokenMAC: [1, 2], device: nil)),
            hex: "190202010200"
        ),
        GoldenCommand(
            action: .spendLoginToken(SpendLoginToken(tokenMAC: [1, 2], device: phone)),
            hex: "190202010201" + "0440613a7403444556020908010550686f6e65"
                + "000000000000000000"
        ),
        GoldenCommand(
            action: .confirmed(
                Confirmed(
                    userID: alice,
                    passwordVersion: 300,
                    action: .deactivateAccount(DeactivateAccount(userID: alice, erase: true))
                )
            ),
            hex: "21010440613a74ac02" + "16010440613a7401"
        ),
        GoldenCommand(
            action: .addDevice(
                AddDevice(
                    userID: alice,
                    deviceID: "DEV",
                    tokenMAC: [9, 8],
                    displayName: nil,
                    lastSeen: ["POT": time, "D2": 300],
                    network: 258
                )
            ),
            hex: "1a020440613a7403444556020908000202" + "4432ac0203504f5480d095ffbc31"
                + "0000000000000102"
        ),
        GoldenCommand(
            action: .renameDevice(RenameDevice(userID: alice, deviceID: "DEV", name: "Phone")),
            hex: "1b010440613a74034445560550686f6e65"
        ),
        GoldenCommand(
            action: .removeDevices(RemoveDevices(userID: alice, deviceIDs: ["D1", "D2"])),
            hex: "1c010440613a7402024431024432"
        ),
        GoldenCommand(
            action: .confirmRefresh(
                ConfirmRefresh(userID: alice, tokenMAC: [9, 8], generation: 300)
            ),
            hex: "2f010440613a74020908ac02"
        ),
        GoldenCommand(
            action: .recordSessionUse(
                RecordSessionUse(
                    userID: alice,
                    tokenMAC: [9, 8],
                    exchange: RefreshExchange(generation: 300, parent: 7)
                )
            ),
            hex: "a8010440613a7402090801ac0207"
        ),
        GoldenCommand(
            action: .spendOnce(SpendOnce(ExpiringName([4], until: time), of: alice)),
            hex: "a9010440613a74010480d095ffbc31"
        ),
        GoldenCommand(
            action: .setAccountData(
                SetAccountData(userID: alice, roomID: nil, type: "m.direct", content: empty)
            ),
            hex: "1d020440613a7400086d2e646972656374027b7d00"
        ),
        GoldenCommand(
            action: .storeFilter(StoreFilter(userID: alice, filterID: "0", content: empty)),
            hex: "1e010440613a740130027b7d"
        ),
        GoldenCommand(
            action: .forgetRoom(ForgetRoom(userID: alice, roomID: room)),
            hex: "1f010440613a740421723a74"
        ),
        GoldenCommand(
            action: .issueOpenIDToken(
                IssueOpenIDToken(userID: alice, token: ExpiringName([1, 2], until: time))
            ),
            hex: "20010440613a7402010280d095ffbc31"
        ),
        GoldenCommand(
            action: .spendCode(
                SpendCode(
                    code: ExpiringName([1, 2], until: time),
                    passwordVersion: 300,
                    device: phone
                )
            ),
            hex: "300102010280d095ffbc31ac02" + "0440613a7403444556020908010550686f6e65"
                + "000000000000000000"
        ),
        GoldenCommand(
            action: .changeFactors(
                ChangeFactors(
                    of: alice,
                    [
                        .setAuthenticator(.init(secret: [1, 2], lastStep: 300)),
                        .removeAuthenticator, .useAuthenticator(step: 301),
                        .addPasskey(passkey), .removePasskey([5]),
                        .usePasskey([5], signCount: 8, challenge: ExpiringName([9], until: time)),
                        .setRecoveryCodes([[1], [2]]), .useRecoveryCode([1]),
                        .addAppPassword(
                            .init(mac: [3], name: "bot", createdAt: time, expiresAt: 0)
                        ),
                        .removeAppPassword([3]), .useAppPassword([3], device: "DEV"),
                        .link(ExternalIdentity(provider: "idp", subject: "s")),
                        .unlink(ExternalIdentity(provider: "idp", subject: "s")),
                        .approve(ExpiringName([4], until: time)),
                        .linkByUser(ExternalIdentity(provider: "idp", subject: "s")),
                        .setIdentityStatus(
                            IdentityStatus(
                                of: ExternalIdentity(provider: "idp", subject: "s"),
                                confirmedAt: time,
                                displayName: "A"
                            ),
                            replacing: time
                        ),
                    ]
                )
            ),
            hex: "38010440613a741001020102ac020203ad02040105010600000007016b80d095ffbc310501050601"
                + "0500000008010980d095ffbc3107020101010208010109010303626f7480d095ffbc3100000a0103"
                + "0b0103034445560c0369647001730d0369647001730e010480d095ffbc3110036964700173"
                + "a003696470017380d095ffbc31000101410180d095ffbc3100"
        ),
        GoldenCommand(
            action: .setRole(
                SetRole(
                    RoleHolder(alice, RoleRow()),
                    to: .golden,
                    relyingOn: [RoleHolder("o", .golden)]
                )
            ),
            hex: "8c010440613a7407020101060170ac02010440613a74030401016f02"
        ),
        GoldenCommand(
            action: .advanceApproval(
                AdvanceApproval(.approve, id: "i", subject: "!r", by: alice, at: 300)
            ),
            hex: "8d010201690221720440613a74ac0201"
        ),
        GoldenCommand(
            action: .closeRoom(CloseRoom(roomID: "!r:t", members: [alice])),
            hex: "b0010421723a74010440613a74"
        ),
        GoldenCommand(
            action: .administerRoom(
                AdministerRoom(
                    .add([Member(userID: alice, keyID: 5, displayName: nil, avatarURL: nil)]),
                    in: "!r:t"
                )
            ),
            hex: "52010421723a7401010440613a74050000"
        ),
        GoldenCommand(
            action: .administerRoom(AdministerRoom(.remove([alice]), in: "!r:t")),
            hex: "52010421723a7402010440613a74"
        ),
        GoldenCommand(
            action: .administerRoom(
                AdministerRoom(
                    .appoint(Member(userID: alice, keyID: 5, displayName: nil, avatarURL: nil)),
                    in: "!r:t"
                )
            ),
            hex: "52010421723a74030440613a74050000"
        ),
        GoldenCommand(
            action: .administerRoom(AdministerRoom(.redact("$e"), in: "!r:t")),
            hex: "52010421723a7404022465"
        ),
        GoldenCommand(
            action: .administerRoom(AdministerRoom(.withdraw("#a:t"), in: "!r:t")),
            hex: "52010421723a74050423613a74"
        ),
        GoldenCommand(
            action: .administerRoom(AdministerRoom(.setArchived(true), in: "!r:t")),
            hex: "52010421723a740601"
        ),
        GoldenCommand(
            action: .administerRoom(AdministerRoom(.addChild("!c:t"), in: "!r:t")),
            hex: "52010421723a74070421633a74"
        ),
        GoldenCommand(
            action: .administerRoom(AdministerRoom(.resend("$e"), in: "!r:t")),
            hex: "52010421723a7408022465"
        ),
        GoldenCommand(
            action: .administerRoom(AdministerRoom(.replaceAvatar("$e", url: "u"), in: "!r:t")),
            hex: "52010421723a74090224650175"
        ),
        GoldenCommand(
            action: .setInvitation(SetInvitation(InvitationSet(userID: alice, row: nil))),
            hex: "b1010440613a7400"
        ),
        GoldenCommand(
            action: .setServiceToken(SetServiceToken(ServiceTokenSet(id: "i", row: nil))),
            hex: "b401016900"
        ),
        GoldenCommand(
            action: .lockAccount(
                LockAccount(userID: alice, for: .byAdministrator, isLocked: true)
            ),
            hex: "39010440613a740101"
        ),
        GoldenCommand(
            action: .queueLock(
                QueueLock(
                    LockAccount(userID: alice, for: .byAdministrator, isLocked: true),
                    keyID: 9,
                    home: PartitionID(3)
                )
            ),
            hex: "45010440613a740101090003"
        ),
        GoldenCommand(
            action: .queueLogout(
                QueueLogout(
                    LogoutRequested(userID: alice, keyID: 9, removesDevices: true),
                    home: PartitionID(3)
                )
            ),
            hex: "63010440613a7409010003"
        ),
        GoldenCommand(
            action: .audited(Audited(.beginAuditMonth(BeginAuditMonth(5)), draft)),
            hex: "7801016109737563636565646564010440613a74000000000001016e01760001020304007b0105"
        ),
        GoldenCommand(
            action: .recordAuditEvents(RecordAuditEvents([draft])),
            hex: "790101016109737563636565646564010440613a74000000000001016e0176000102030400"
        ),
        GoldenCommand(action: .signCheckpoint(SignCheckpoint(seed: 1)), hex: "7a0101"),
        GoldenCommand(action: .beginAuditMonth(BeginAuditMonth(300)), hex: "7b01ac02"),
        GoldenCommand(action: .setAuditMetadata(SetAuditMetadata("n", "v")), hex: "7c01016e0176"),
        GoldenCommand(
            action: .setAuditRetention(SetAuditRetention(days: 90, mayShorten: true)),
            hex: "7e01015a01"
        ),
        GoldenCommand(
            action: .expireAuditEntries(ExpireAuditEntries(count: 256, checkedAt: LogIndex(3))),
            hex: "7f01800203"
        ),
        GoldenCommand(
            action: .holdAuditEntries(HoldAuditEntries([4, 256], .preserve(under: draft.month))),
            hex: "80010204800201010203"
        ),
        GoldenCommand(
            action: .holdAuditEntries(HoldAuditEntries([4], .release(checkedAt: LogIndex(3)))),
            hex: "800101040003"
        ),
        GoldenCommand(
            action: .countAuditEvents(
                CountAuditEvents([.init(time: 6, count: 7, draft: draft)])
            ),
            hex: "7d01010607016109737563636565646564010440613a74000000000001016e0176000102030400"
        ),
        GoldenCommand(
            action: .setExternalAccount(
                SetExternalAccount("n", userID: alice, expectedUserID: nil)
            ),
            hex: "3a01016e010440613a7400"
        ),
        GoldenCommand(
            action: .createExternalAccount(
                CreateExternalAccount(
                    userID: alice,
                    for: ExternalIdentity(provider: "idp", subject: "s"),
                    displayName: "Ada"
                )
            ),
            hex: "3b010440613a740369647001730103416461"
        ),
        GoldenCommand(
            action: .endBrowserSessions(EndBrowserSessions(of: alice)),
            hex: "37010440613a74"
        ),
        GoldenCommand(
            action: .uploadKeys(
                UploadKeys(
                    userID: alice,
                    deviceID: "D",
                    published: Array("{}".utf8),
                    oneTime: [NamedKey(name: "a:1", content: [0x32])]
                )
            ),
            hex: "22010440613a740144027b7d0103613a31013200"
        ),
        GoldenCommand(
            action: .claimKeys(
                ClaimKeys(
                    userID: alice,
                    requests: [.init(deviceID: "D", algorithm: "a")],
                    claimant: "@b:t"
                )
            ),
            hex: "23030440613a740101440161010440623a7400"
        ),
        GoldenCommand(
            action: .sendToDevice(
                SendToDevice(
                    sender: alice,
                    target: "@b:t",
                    type: "m.t",
                    messages: [.init(deviceID: "D", content: Array("{}".utf8))]
                )
            ),
            hex: "24010440613a740440623a74036d2e74010144027b7d"
        ),
        GoldenCommand(
            action: .acknowledgeToDevice(
                AcknowledgeToDevice(
                    userID: alice,
                    positions: [ToDevicePosition(deviceID: "D", position: StreamPosition(5))]
                )
            ),
            hex: "25010440613a740101440000000000000005"
        ),
        GoldenCommand(
            action: .setCrossSigningKeys(
                SetCrossSigningKeys(
                    userID: alice,
                    keys: CrossSigningKeys(master: [1], selfSigning: [2, 3]),
                    mayReplace: true
                )
            ),
            hex: "26010440613a7401010202030001"
        ),
        GoldenCommand(
            action: .addSignatures(
                AddSignatures(
                    userID: alice,
                    signatures: [
                        KeySignature(target: "@b:t", targetID: "D", keyID: "a:1", signature: "s")
                    ]
                )
            ),
            hex: "27010440613a74010440623a74014403613a310173"
        ),
        GoldenCommand(
            action: .setKeyBackup(
                SetKeyBackup(userID: alice, version: 300, algorithm: "a", authData: [1])
            ),
            hex: "2a010440613a74ac0201610101"
        ),
        GoldenCommand(
            action: .setPusher(
                SetPusher(
                    userID: alice,
                    deviceID: "D",
                    id: PusherID(app: "app", pushKey: "key"),
                    content: [1, 2]
                )
            ),
            hex: "2c010440613a740144" + "93a0fd0febe5b1bf4ae5108558eb282a" + "020102"
        ),
        GoldenCommand(
            action: .recordPushProgress(
                RecordPushProgress(
                    EventsPushed(
                        userID: alice,
                        id: PusherID(app: "app", pushKey: "key"),
                        partition: 5,
                        position: 2_048
                    )
                )
            ),
            hex: "2d010440613a74" + "93a0fd0febe5b1bf4ae5108558eb282a" + "00050000000000000800"
        ),
        GoldenCommand(
            action: .recordPushBatch(
                RecordPushBatch([
                    EventsPushed(
                        userID: alice,
                        id: PusherID(app: "app", pushKey: "key"),
                        partition: 5,
                        position: 2_048
                    )
                ])
            ),
            hex: "9301010440613a74" + "93a0fd0febe5b1bf4ae5108558eb282a" + "00050000000000000800"
        ),
        GoldenCommand(
            action: .backUpKeys(
                BackUpKeys(
                    userID: alice,
                    version: 300,
                    keys: [.init(id: .init(roomID: "!r:t", sessionID: "s"), row: nil)]
                )
            ),
            hex: "2b010440613a74ac02010421723a74017300"
        ),
        GoldenCommand(
            action: .setDehydratedDevice(
                SetDehydratedDevice(
                    userID: alice,
                    deviceID: "D",
                    name: "n",
                    data: [1],
                    published: Array("{}".utf8),
                    oneTime: [NamedKey(name: "a:1", content: Array("2".utf8))],
                    fallbacks: []
                )
            ),
            hex: "2e010440613a740144016e0101027b7d0103613a31013200"
        ),
        GoldenCommand(
            action: .awaitMedia(
                AwaitMedia(userID: alice, mediaID: "m", until: 1_700_000_000_000)
            ),
            hex: "6e010440613a74016d80d095ffbc31"
        ),
        GoldenCommand(
            action: .storeMedia(
                StoreMedia(
                    userID: alice,
                    mediaID: "m",
                    isAwaited: true,
                    blob: Digest([UInt8](repeating: 0xAA, count: 32)),
                    size: 300,
                    details: MediaDetails(key: [7], type: "image/png", name: "p")
                )
            ),
            hex: "6f010440613a74016d01" + String(repeating: "aa", count: 32)
                + "ac02010709696d6167652f706e670170"
        ),
        GoldenCommand(
            action: .removeMedia(RemoveMedia(userID: alice, mediaIDs: ["m"])),
            hex: "70010440613a7401016d00"
        ),
        GoldenCommand(
            action: .setLegalHold(SetLegalHold(roomID: "!r:t", isHeld: true)),
            hex: "ee010421723a7401"
        ),
        GoldenCommand(
            action: .setHoldGrace(SetHoldGrace(roomID: "!r:t", starts: true)),
            hex: "c1010421723a7401"
        ),
        GoldenCommand(action: .fenceDeletions(FenceDeletions()), hex: "ef01"),
        GoldenCommand(
            action: .deferMediaPurge(DeferMediaPurge(userID: alice, mediaIDs: ["m"])),
            hex: "f0010440613a7401016d"
        ),
        GoldenCommand(
            action: .retainHeldFile(RetainHeldFile(userID: alice, mediaID: "m", keyID: 300)),
            hex: "f1010440613a74016dac02"
        ),
        GoldenCommand(
            action: .quarantineMedia(QuarantineMedia(mediaID: "m", isQuarantined: false)),
            hex: "7101016d00"
        ),
    ]

    private static let directory: [GoldenCommand] = [
        GoldenCommand(
            action: .reserveAlias(
                ReserveAlias(alias: "#n:t", roomID: room, creator: alice, confirm: false)
            ),
            hex: "280104236e3a740421723a740440613a7400"
        ),
        GoldenCommand(
            action: .removeAlias(RemoveAlias(alias: "#n:t")),
            hex: "290104236e3a74"
        ),
        GoldenCommand(
            action: .moveAlias(MoveAlias(alias: "#n:t", from: room, to: "!s:t")),
            hex: "310104236e3a740421723a740421733a74"
        ),
    ]

    private static let partitions: [GoldenCommand] = [
        GoldenCommand(
            action: .queueToDevice(
                QueueToDevice(
                    SendToDevice(
                        sender: alice,
                        target: "@b:t",
                        type: "m.t",
                        messages: [.init(deviceID: "D", content: [7])]
                    ),
                    for: PartitionID(3),
                    keyID: 9
                )
            ),
            hex: "d0010440613a740440623a74036d2e740101440107000309"
        ),
        GoldenCommand(
            action: .createKeys(CreateKeys(partition: PartitionID(7), count: 64)),
            hex: "3201000740"
        ),
        GoldenCommand(
            action: .destroyKeys(DestroyKeys([5, 300], checkedAt: LogIndex(7))),
            hex: "33010205ac020107"
        ),
        GoldenCommand(
            action: .rewrapKeys(RewrapKeys(epoch: 3, limit: 128)),
            hex: "3401000000038001"
        ),
        GoldenCommand(
            action: .rotateServerKeys(RotateServerKeys(isCompromised: true, removedNodes: 2)),
            hex: "d2010100000002"
        ),
        GoldenCommand(
            action: .retireWrapKeys(RetireWrapKeys(WrapKeysRetired(epoch: 2, removedNodes: 1))),
            hex: "c0010000000200000001"
        ),
        GoldenCommand(
            action: .deliverMessage(
                DeliverMessage(
                    source: PartitionID(7),
                    sequence: 300,
                    after: 299,
                    message: .aliasRemoved(AliasRemoved(alias: "#n:t"))
                )
            ),
            hex: "3c010007ac0201ab02340104236e3a74"
        ),
        GoldenCommand(
            action: .acknowledgeOutbox(AcknowledgeOutbox(target: PartitionID(7), upTo: 300)),
            hex: "3d010007ac02"
        ),
        GoldenCommand(
            action: .changeNode(
                ChangeNode(
                    NodeID(258),
                    .join(
                        NodeDescription(
                            name: "n3",
                            address: "h:1",
                            region: "eu",
                            zone: "a",
                            key: [1, 2]
                        )
                    )
                )
            ),
            hex: "46020000010201026e3303683a310265750161020102"
        ),
        GoldenCommand(
            action: .changeNode(ChangeNode(NodeID(258), .drain)),
            hex: "46020000010202"
        ),
        GoldenCommand(
            action: .changeNode(ChangeNode(NodeID(258), .remove)),
            hex: "46020000010203"
        ),
        GoldenCommand(
            action: .setJoinToken(
                SetJoinToken(name: "n4", token: JoinToken(hash: [9, 8], expiresAt: time))
            ),
            hex: "4701026e340102090880d095ffbc31"
        ),
        GoldenCommand(
            action: .setJoinToken(SetJoinToken(name: "n4", token: nil)),
            hex: "4701026e3400"
        ),
        GoldenCommand(
            action: .setBackupPlan(
                SetBackupPlan(
                    target: "/b",
                    plan: BackupPlan(recipient: [9, 8], id: [7], startedAt: time)
                )
            ),
            hex: "4901022f620102090801070080d095ffbc31"
        ),
        GoldenCommand(
            action: .setBackupWindow(SetBackupWindow(days: 7, mayShorten: true)),
            hex: "f6010701"
        ),
        GoldenCommand(
            action: .shortenBackupWindow(ShortenBackupWindow(days: 7, delayMilliseconds: 300)),
            hex: "f70107ac02"
        ),
        GoldenCommand(
            action: .silenceAlert(SilenceAlert(AlertKey(.test, "a"), milliseconds: 300)),
            hex: "ba01" + "04746573740161" + "ac02"
        ),
        GoldenCommand(
            action: .setMediaStore(SetMediaStore(from: nil, to: .golden)),
            hex: "75010001" + MediaStoreRow.goldenHex
        ),
        GoldenCommand(
            action: .recordDrill(
                RecordDrill(BackupDrilled(target: "/b", key: .recovery, drill: .golden))
            ),
            hex: "4a01022f6202010203040506000700080178"
        ),
        GoldenCommand(
            action: .admitNode(
                AdmitNode(
                    tokenHash: [9, 8],
                    key: [1, 2],
                    address: "h:1",
                    levels: .first...FeatureLevel(2)
                )
            ),
            hex: "480102090802010203683a310102"
        ),
        GoldenCommand(
            action: .changeNode(ChangeNode(NodeID(258), .label(region: "eu", zone: "a"))),
            hex: "460200000102000265750161"
        ),
        GoldenCommand(
            action: .setPlacementPolicy(
                SetPlacementPolicy(PlacementPolicy(homeRegion: "eu", goal: .region))
            ),
            hex: "4b0102026575"
        ),
        GoldenCommand(action: .setPlacementPolicy(SetPlacementPolicy(nil)), hex: "4b0100"),
        GoldenCommand(action: .startRegionRecovery(.init(region: "a")), hex: "54010161"),
        GoldenCommand(
            action: .reportRegionRecovery(
                ReportRegionRecovery(
                    number: 2,
                    node: NodeID(0x0303_0303),
                    .fenced([
                        SurvivingGroup(
                            PartitionID(0x0909),
                            replicas: [ReplicaID(3)],
                            term: Term(4),
                            index: LogIndex(7),
                            commits: [LogIndex(6)],
                            lacksQuorum: true
                        )
                    ])
                )
            ),
            hex: "6201" + "02" + "03030303" + "0101" + "0909" + "0103" + "0407" + "0106" + "01"
        ),
        GoldenCommand(action: .completeRegionRecovery(.init(number: 2)), hex: "690102"),
        GoldenCommand(action: .pauseLeaderBalancing(PauseLeaderBalancing()), hex: "4c01"),
        GoldenCommand(
            action: .usingReserve(UsingReserve(.pauseLeaderBalancing(PauseLeaderBalancing()))),
            hex: "5101" + "4c01"
        ),
        GoldenCommand(
            action: .setStopLease(
                SetStopLease(
                    StopLease(node: NodeID(2), processStartedAt: 5, expiresAt: 300),
                    replacing: nil
                )
            ),
            hex: "4e01" + "010000000205ac02" + "00"
        ),
        GoldenCommand(
            action: .setFeatureLevel(
                SetFeatureLevel(level: FeatureLevel(3), confirmedBy: [NodeID(1), NodeID(258)])
            ),
            hex: "4d0103020000000100000102"
        ),
        GoldenCommand(
            action: .setRetentionPolicy(
                SetRetentionPolicy(
                    RetentionPolicy(bounds: .init(min: 5, max: 300)),
                    replacing: RetentionPolicy(defaultLifetime: 7)
                )
            ),
            hex: "e601000105ac020700"
        ),
        GoldenCommand(action: .resumeExpiry(ResumeExpiry()), hex: "e701"),
        GoldenCommand(
            action: .expireEvents(
                ExpireEvents(
                    roomID: "!r:t",
                    policy: RetentionPolicy(defaultLifetime: 7),
                    lifetime: 7,
                    cutoff: 300
                )
            ),
            hex: "e8010421723a74070007ac02"
        ),
        GoldenCommand(
            action: .sweepRows(
                SweepRows(commands: [CommandID(high: 1, low: 2)], loginTokenMACs: [[9, 8]])
            ),
            hex: "e901010000000000000001000000000000000201020908"
        ),
        GoldenCommand(action: .appendRecord(AppendRecord(bytes: [9, 8])), hex: "5001020908"),
    ]
}

private let passkey = Factors.Passkey(
    id: [5],
    publicKey: [6],
    signCount: 7,
    name: "k",
    createdAt: time
)
