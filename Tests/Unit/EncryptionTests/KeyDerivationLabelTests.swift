import Encryption
import Testing

/// Known-answer tests that pin every label. A failure means that existing data becomes unreadable.
///
/// The vectors were computed with Python, not with the code under test:
/// `hmac.digest(bytes(range(32)), label + b"\x01", "sha256").hex()`.
@Suite("Key derivation labels")
struct KeyDerivationLabelTests {
    private let key = SecretKey(counting(from: 0, 32))

    @Test("Every label has a vector and derives that key", arguments: KeyDerivationLabel.allCases)
    func knownAnswer(label: KeyDerivationLabel) throws {
        let expected = try #require(Self.vectors[label])
        #expect(key.expanded(for: label).exposedBytes == hex(expected))
    }

    @Test("No label equals another label or is a prefix of one")
    func prefixFree() {
        for label in KeyDerivationLabel.allCases {
            let matches = KeyDerivationLabel.allCases.filter { $0.bytes.starts(with: label.bytes) }
            #expect(matches == [label])
        }
    }

    @Test("A number follows the label as eight big-endian bytes")
    func number() {
        let expected = hex("4e343c63c8b5d757ce2cab98e0b95a39e9e529055b31d10a370644d728a2e98b")
        #expect(key.expanded(for: .oneTimeLink, number: 258).exposedBytes == expected)
    }

    @Test("A derivation with a salt extracts a key before it expands the label and number")
    func extractAndExpand() {
        let expected = hex("18d591b9e24e065ba1909765df6d30520ea004632b34e25b629765c1ef8e697e")
        let derived = Cipher.derive(from: key, salt: [1, 2, 3], for: .thumbnail, number: 258)
        #expect(derived.exposedBytes == expected)
    }

    private static let vectors: [KeyDerivationLabel: String] = [
        .rootWrap: "f5457cdcc55b7ab267ac7276ec3fc7d8e0afd7077057907607dd2bbf0d2c3601",
        .rootSlot: "95b8276d2a8ed4f31add10c8951806e49d26c15135f494ee2fdd7a2f12bdc85f",
        .ringBody: "90bdc4a8bea0bd462cdf5cb6101f26e403932a34e51e91ba6f2d8e8d3d904b2e",
        .nodeFile: "2681ff855e76e568a42e0461648fc7107233fc12e545b7dbce09d899fbbbb293",
        .keyFingerprint: "949847d6a5583c8b362c7d062ae3409b7e5149095bacdd90516a6af32047065f",
        .keyWrap: "b64fe936a9102a14cb08ecef983a9fefb8daf127e32b1ef0e7769e9aa0188755",
        .eventContent: "8f6ed7d2dc3a90adf2eca443ecdefa2efd9413f3d417db92a528f4ce742ac89b",
        .userItem: "5b2af728c6124d2e83cb1824ff66fce8ab925552aaeed580124682422abdc643",
        .contentGeneration: "65d1c522fcd3b8ac33c48ba42dec52549d17e8784f593187dc2c4c53fac5aaeb",
        .thumbnail: "65ae1b4495ab390e34e8d19da8e3c1bcf5e543e6f07c6d7d1977f974bea646da",
        .searchIndex: "153cd0373b905508eacd948081a979d4918ff57e60f48e137e15e6cd19ce2afa",
        .addressHistory: "650821db203b20d49893b35e721f5c8454a6dfd7ae0494dc9ba268977fe677ed",
        .peerKey: "340a476301f290049cf55cb86a845c49795d8bb327e0cccd9ed86ba56f8fe3c0",
        .seedProof: "971739ba2c72c0d99b3f0bee115be052be8289f962fde336b3a8747c0f447e34",
        .recoveryProof: "9b12aca98a4f7700bf8860a65585e0c4b23f73ec8e4aa75fbcb27676dc93ec77",
        .backupSignature: "80a599f3f56499de197e9a8c397512f3c46d596630ed6a2a8cc756a8582a495c",
        .backupRecords: "1f9e6c17f5c66abad085640d075dee1613d31209d9ba8d13b73ba50f04bc6275",
        .backupCredentials: "8c99c33eed8ab02104887b644aaa2cb597dd9f0a61b2851818a2d7022ceec98b",
        .integrationSettings: "302bcfaaa545a75519a0aae7156ae998ec36d1d4ea4f07ca6312d8e3e1ee1d7c",
        .archiveContent: "35ead435a8e2f14cea661e9c58b2c1760f2cc4ccc5f107315a468cb8630605d5",
        .auditUserKey: "42757bd56f3952acc8573777bcbf87f4e4a1add4b10b4ffcbe999430c15fabaa",
        .auditCheckpoint: "32c75edf950eb3d6dad79ff010e3c1352300f8f6fccc9663e392a9fad1e18c2f",
        .auditFingerprint: "161463a9a1fababd5cfd49d05adc8845b830385b45e3c091b39ace6307b1bd13",
        .holdExportTicket: "bae6f611c8f4f1c52ebe8e6903eba57d22b153b38397945340356957ec9dbb36",
        .refreshTokenMAC: "a9fa6a2eb82472836bf5a73895cf56b2e9f9c9651aef67e457e081bfcd5aa3e4",
        .refreshTokenSecret: "30fbb213a2b0b7889f9d1f549cb73a1e5304566e40b2faf2f30a8804329c99a3",
        .importedTokenName: "01b1e675761c2dd55d51926fcd73ad5dba5dc88ac1c71f6cb983267daa8d7067",
        .importedTokenKey: "f415b3593880bf7693290a7a254e552d64b62e90ee7239899b6b439d69e0822f",
        .recoveryCode: "9fba7e94ab751fe00bd698ad4f997e502a81377266ef08f6f201248930acb861",
        .externalIdentity: "85c2e068caa99c38e96b099d9855114c0c9084fd5396a0cb2785b43b301fc90c",
        .passkeyChallenge: "b5e215e305d1e693a7b5f22810c3b51a2e7a268712d083570c0852c3879d9d4d",
        .passkeyUserHandle: "9848bd5d2b77bdd73fe06c3c577492c348ffbce6734f2cfc4582612fb58cc3e1",
        .interactiveAuthSession: "13d7f1c00b0036026e2cb33df88b0490c5570a0c359b1b4988f8284718294738",
        .interactiveAuthSecret: "87134259027577cf18c763ef035f9ab0c78c3069b0264200d38100765dc7763f",
        .loginNetwork: "49c986b43a6ff8327de38c49c162eadac5a55060ecfd75de9901412ed5d0ba34",
        .serverNoticeRoomID: "da6d745fffc2530908b7cacdf39672c76b60ab94420d0625ad07d980e888fbe5",
        .previewImageID: "00f46f9e62888e6fba828ab6efe6ec6c3481dad84e277891504c172f12a7396f",
        .filterID: "3826459e9cccd4fdb210575b0b81d903eb3ca0b03a5a469a762f95d65b3d6728",
        .delayID: "c385a05d963922fd562799b9e49c84c44cddca4edf59990eb3ddca497bcf6075",
        .oauthClientID: "26af7cd6b0948c3a32662874d0607f9acc6dd0cfc2a702981b37c5a502313562",
        .authorizationCode: "c7dba49b4c4534f204d43027f263f9920cb38f4cce6c3f88d18506ded293beb1",
        .agentToken: "480d824a4bc40fcca67d215cab50fab7e192f45630cd541c5ffeebdbed033d7a",
        .idToken: "9219f53635c56cb6ad84a9a45439d3804723aab0aee67c7e7332cb56863b8986",
        .loginForm: "45d5a1319edcd8d4bcdebabffa64f8a33e6a9837cd2a1311cfa187df2780a897",
        .browserSession: "3ce880751454240fde21bd6fe62f33d917dd599853428d2a9f628c430bd3d047",
        .oneTimeLink: "b51178d93985590627b2ec2a35f2a399670f3a549540f75a5ee29ed1b21a5cc7",
        .oidcState: "4571a4f073fb8ca78bd2c9e2bc999246ffa2d7568c3dda017e6d9a81bc0a6e37",
        .oidcCodeVerifier: "765dee7e512a353d8d3ccdcd87cfe9a358aa36a657f9c623fa163d9e70a7e337",
        .oidcNonce: "ebad9ff6c8366c4cdfe35e344ca0d1b2253b7c15d30bf4d0a893b92607a45d72",
        .cliLogin: "894c37f246dce09b00ded18bda764fc82a2e7d9f1c87d8fef08f8e727d964378",
        .cliDeviceCode: "69659ec516d68c66145d82b530d075bce988e5dc5ceaee1b2f4796190a89c36a",
        .cliToken: "df29dee328edbf6264aa0161f1cf207fb8f00f16df6cc24fb4167b85908a31e0",
        .cliUserCodeNetwork: "3e8b89d754f1da296f13684bbc28fd12b01b99653b84e8af03f296d3fab3e2b4",
        .cliUserCodeTime: "dca353d2d66fc4a9b290febdec362344475008cdff2f3346e17cf6855a465f94",
    ]
}
