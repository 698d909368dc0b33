import ChangeFeeds
import Encryption
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

extension SyncWorld {
    /// Publishes all rows to a feed that has missed their changes, as Raft snapshots would.
    func installSnapshots(in feed: ChangeFeed) {
        for partition in map.all {
            let applied = LogIndex(UInt64(log[partition]?.count ?? 0))
            guard feed.published(partition) != applied else { continue }
            feed.publish([.partitionReplaced(partition)], partition: partition, applied: applied)
        }
    }

    fileprivate func record(_ fact: Fact, of user: UserID) {
        apply([fact], in: map.partition(of: user))
    }

    fileprivate func logIn(_ user: UserID, _ device: DeviceID, named name: String = "Phone") {
        let added = DeviceAdded(
            userID: user,
            deviceID: device,
            tokenMAC: Array("\(user) \(device)".utf8),
            createdAt: 0,
            sealedName: seal(name, .device(user, device), of: user),
            networks: []
        )
        record(.deviceAdded(added), of: user)
    }

    fileprivate func upload(_ user: UserID, _ device: DeviceID, identity: String?) {
        let uploaded = DeviceKeysUploaded(
            userID: user,
            deviceID: device,
            published: identity.map { Array(#"{"keys":{"ed25519:D":"\#($0)"}}"#.utf8) } ?? [],
            oneTime: [NamedKey(name: "a:1", content: Array("{}".utf8))],
            fallbacks: [],
            forgotten: []
        )
        record(.deviceKeysUploaded(uploaded), of: user)
    }

    fileprivate func setMaster(_ key: String, of user: UserID) {
        let json = Array(#"{"keys":{"ed25519:\#(key)":"\#(key)"}}"#.utf8)
        let keys = CrossSigningKeys(master: json, selfSigning: json, userSigning: json)
        let set = CrossSigningSet(userID: user, keys: keys, replacesKeys: true)
        record(.crossSigningSet(set), of: user)
    }

    fileprivate func sign(_ id: ByteString, of targets: [UserID], by user: UserID, _ text: String) {
        let signatures = targets.map {
            KeySignature(target: $0, targetID: id, keyID: "ed25519:K", signature: text)
        }
        record(.signaturesAdded(SignaturesAdded(userID: user, signatures: signatures)), of: user)
    }

    /// Creates an account with cross-signing keys and a device that has published its keys.
    @discardableResult
    fileprivate func userWithKeys(_ id: UserID) -> Requester {
        user(id)
        logIn(id, "A")
        upload(id, "A", identity: "k")
        setMaster("M", of: id)
        return Requester(userID: id, deviceID: "A")
    }

    fileprivate func keys(of user: UserID, for viewer: Requester) throws -> PublicKeys? {
        try service.localView().publicKeys([(user, [])], for: viewer).first?.keys
    }
}

private func text(_ key: [UInt8]?) -> String { String(decoding: key ?? [], as: UTF8.self) }

/// Tests that key queries from memory equal those from the state store, and read no rows.
@Suite("The public key cache")
struct PublicKeyCacheTests {
    /// Applies one random change to the keys of one of `users`. An erased user is removed.
    private func applyRandomChange(
        _ world: SyncWorld,
        _ users: inout [UserID],
        _ random: inout SeededGenerator
    ) {
        let (user, other) = (
            users.randomElement(using: &random)!, users.randomElement(using: &random)!
        )
        let device = (["A", "B", "C"] as [DeviceID]).randomElement(using: &random)!
        let word = "w\(random.next() % 1_000)"
        switch Int.random(in: 0..<15, using: &random) {
        case 0: world.logIn(user, device, named: word)
        case 1, 2:
            world.logIn(user, device)
            world.upload(user, device, identity: word)
        case 3:
            let name = world.seal(word, .device(user, device), of: user)
            let renamed = DeviceRenamed(userID: user, deviceID: device, sealedName: name)
            world.record(.deviceRenamed(renamed), of: user)
        case 4:
            world.record(
                .devicesRemoved(DevicesRemoved(userID: user, deviceIDs: [device])),
                of: user
            )
        case 5: world.setMaster(Bool.random(using: &random) ? "M" : "N", of: user)
        case 6: world.sign(ByteString(device), of: [user], by: user, word)
        case 7, 8: world.sign("M", of: [other], by: user, word)
        case 9:
            let closures = [nil, InboxClosure(senders: []), InboxClosure(senders: [other])]
            let closure = closures.randomElement(using: &random)!
            let set = InboxClosureSet(userID: user, deviceID: device, closure: closure)
            world.record(.inboxClosureSet(set), of: user)
        case 10:
            let isErased = users.count > 2 && Bool.random(using: &random)
            world.record(
                .accountDeactivated(AccountDeactivated(userID: user, erased: isErased)),
                of: user
            )
            guard isErased else { break }
            world.destroyKey(of: user)
            users.removeAll { $0 == user }
        default: world.record(.accountReactivated(AccountReactivated(userID: user)), of: user)
        }
    }

    @Test(
        "Cached keys equal the stored keys after changes, erasures and snapshots",
        arguments: 0..<3
    )
    func matchesRows(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let world = SyncWorld()
        var users = [alice, bob, "@carol:t", "@dave:t"]
        let viewers = users.map { world.userWithKeys($0) }
        let all = users + ["@nobody:t"]
        let (follower, feed) = world.restarted()
        for _ in 0..<60 {
            applyRandomChange(world, &users, &random)
            if Bool.random(using: &random) { world.installSnapshots(in: feed) }
            let devices: [DeviceID] = random.next() % 4 == 0 ? ["B"] : []
            let query: KeyQuery = all.map { ($0, devices) }
            let viewer = viewers.randomElement(using: &random)!
            let expected = try world.service.localView().withoutCaches().publicKeys(
                query,
                for: viewer
            )
            for service in [world.service!, follower] {
                let found = try service.localView().publicKeys(query, for: viewer)
                try #require(found.map(\.id) == viewers.map(\.userID))
                try #require(found.map(\.keys) == expected.map(\.keys))
            }
        }
    }

    @Test("A repeated query reads only the rows of users whose public keys have changed")
    func reads() throws {
        let world = SyncWorld()
        let users = (0..<50).map { world.userWithKeys(UserID(trusted: "@u\($0):t")) }
        let (query, changed): (KeyQuery, UserID) = (users.map { ($0.userID, []) }, users[9].userID)
        func reads(_ viewer: Requester) throws -> Int {
            try world.reads.during {
                _ = try world.service.localView().publicKeys(query, for: viewer)
            }
        }
        #expect(try reads(users[0]) == 4 * users.count)
        #expect(try reads(users[0]) == 0 && reads(users[1]) == 0)
        world.upload(changed, "A", identity: nil)
        #expect(try world.reads.scans { _ = try reads(users[0]) } == 0)
        world.upload(changed, "A", identity: "new")
        #expect(try reads(users[0]) == 4 && reads(users[1]) == 0)
    }

    @Test("A signature of another user's key reaches only its signer", arguments: [0, 1_000])
    func privateSignatures(otherCount: Int) throws {
        let world = SyncWorld()
        let (owner, signer) = (world.userWithKeys(alice), world.userWithKeys(bob))
        let carol = world.userWithKeys("@carol:t")
        let others = (0..<otherCount).map { UserID(trusted: "@\($0):t") }
        world.sign("M", of: others + [alice], by: bob, "trusted")
        for viewer in [signer, carol, owner, signer] {
            let keys = try #require(try world.keys(of: alice, for: viewer))
            #expect(text(keys.master).contains("trusted") == (viewer == signer))
            #expect((keys.userSigning != nil) == (viewer == owner))
        }
    }

    @Test("Destroying a user's key removes the device names from the cache")
    func destroyed() throws {
        let world = SyncWorld()
        let viewer = world.userWithKeys(bob)
        world.userWithKeys(alice)
        #expect(try text(world.keys(of: alice, for: viewer)?.devices[0].keys).contains("Phone"))
        world.destroyKey(of: alice)
        #expect(try !text(world.keys(of: alice, for: viewer)?.devices[0].keys).contains("Phone"))
    }

    @Test("An event loop serves only small queries whose keys are cached and need no barrier")
    func peek() throws {
        let world = SyncWorld()
        let viewer = world.userWithKeys(bob)
        world.userWithKeys(alice)
        let single = ReadService(
            settings: world.service.settings,
            map: world.map,
            feed: world.feed,
            keys: { world.key($0) },
            barrier: { $1(nil) },
            makeStoreView: { world.makeView() },
            now: { 0 },
            isAlwaysCurrent: { true }
        )
        let query: KeyQuery = [(alice, [])]
        func isServed(by service: ReadService) -> Bool {
            var isServed = false
            let scans = world.reads.scans {
                isServed = service.peekPublicKeys(query, for: viewer) != nil
            }
            #expect(scans == 0)
            return isServed
        }
        for (identity, isSmall) in [(String(repeating: "k", count: 40_000), false), ("k", true)] {
            world.upload(alice, "A", identity: identity)
            #expect(!isServed(by: single))
            for service in [single, world.service!] {
                _ = try service.localView().publicKeys(query, for: viewer)
            }
            #expect(isServed(by: single) == isSmall && !isServed(by: world.service))
        }
        world.withheld = [world.map.partition(of: alice)]
        #expect(!isServed(by: single))
        #expect(throws: MatrixError.self) { try world.keys(of: alice, for: viewer) }
    }

    @Test("Looking for a few contacts finds the same users without reading all members")
    func contacts() async throws {
        let world = SyncWorld()
        world.room("!r:t", by: alice)
        let users = (0..<50).map { UserID(trusted: "@u\($0):t") }
        for (number, user) in users.enumerated() {
            world.member("!r:t", user, ["join", "invite", "knock", "leave", "ban"][number % 5])
        }
        let all = try await world.service.contacts(of: alice, .linearizable)
        let (few, before) = (users.prefix(5) + [bob], world.reads.count)
        let found = try await world.service.contacts(of: alice, among: Array(few), .linearizable)
        #expect(world.reads.count - before < 15)
        #expect(found == all.intersection(few + [alice]) && found.count == 4)
    }

    @Test("The change feed reports an account as changed after it has evicted the account")
    func eviction() {
        let (feed, partition) = (ChangeFeed { _ in }, PartitionID(1))
        func lastKeys(of user: UserID, asOf applied: UInt64) -> LogIndex? {
            feed.changeIndexes(ofAccount: user, in: partition, asOf: LogIndex(applied))?.lastKeys
        }
        feed.publish([], partition: partition, applied: LogIndex(1))
        feed.publish([.user(userID: alice, .devices)], partition: partition, applied: LogIndex(2))
        #expect(
            lastKeys(of: alice, asOf: 2) == LogIndex(2) && lastKeys(of: bob, asOf: 2) == LogIndex(1)
        )
        #expect(lastKeys(of: bob, asOf: 3) == nil)
        let many = (0..<ChangeFeed.accountsMax).map {
            Change.user(userID: UserID(trusted: "@\($0):t"), .devices)
        }
        feed.publish(many, partition: partition, applied: LogIndex(3))
        #expect(lastKeys(of: alice, asOf: 3) == LogIndex(3))
    }
}
