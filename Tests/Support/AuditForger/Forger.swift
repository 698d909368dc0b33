import ArgumentParser
import AuditLog
import Encryption
import Homeserver
import KeyFiles
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import RocksKeyValue

/// A test tool that forges the audit log of a stopped node, as an attacker with the node's root key
/// could.
///
/// The hash chain, durability watermark, Merkle tree and checkpoints are recomputed, so that only
/// the forged content differs. The result is the same on every node of a cluster.
@main
struct Forger: ParsableCommand {
    enum Forgery: String, ExpressibleByArgument, CaseIterable {
        case change, remove, insert
        /// Removes all audit entries from the given one onwards, but keeps their log entries.
        case cut
        /// Removes those audit entries together with their log entries.
        case truncate
        /// Points the alias `#changed` to `--room`, only in the rows of one partition.
        case alias
        /// Makes `@anna` of the given partition an owner and denies 127.0.0.9, only in the rows.
        case access
        /// Counts 99 joined members in the head of the room `--room`, which each event rewrites.
        case head
        /// Marks the key of the room `--room` as destroyed, only in the rows of the key partition.
        case roomKey
    }

    @Argument(help: "The data folder.") var data: String
    @Argument(help: "The file with the root key.") var key: String
    @Argument(help: "The server's name.") var server: String
    @Argument var forgery: Forgery
    @Argument(help: "Which line, from 1, or which partition.") var line: Int
    @Flag(help: "Leave the log as it is.") var rowsOnly = false
    @Option(help: "The room ID.") var room = ""

    func run() throws {
        let root = try RootKeySource.file(path: key).load(RootKeyPolicy(dataDirectory: data)).secret
        let keyRing = try KeyRingFile(directory: data + "/keys").load(root: root).ring
        let store = try open("log", LogFamilies.all, .synced, keyRing)
        let state = try open("state", [.state], .noWAL, keyRing)
        if [.alias, .access, .head, .roomKey].contains(forgery) {
            switch forgery {
            case .alias: try changeAlias(in: state)
            case .access: try changeAccess(in: state)
            default: try changeRoom(in: state)
            }
            try state.close()
            return try store.close()
        }
        let keys = KeyDirectory(
            store: state,
            ring: try ClusterKeyRingFile(directory: data + "/keys").load(root: root).ring
        )
        keys.use(try space(of: .keys, in: state))
        guard case .found(let seed) = keys.key(ServerSecret.signingSeed.rawValue) else {
            throw ValidationError("the server's keys are not in its rows: stop it in order")
        }
        let log = try MessageLog.recover(.audit, from: store, watermark: nil).log
        let entries = try forge(
            log.entries(log.firstIndex..<log.lastIndex.next, maxBytes: .max),
            CheckpointSigner(of: server, seed: seed)
        )
        if !rowsOnly { try replace(log, by: entries, in: store, keyRing) }
        try apply(entries, into: state)
        try state.close()
        try store.close()
    }

    private func open(
        _ name: String,
        _ families: [ColumnFamily],
        _ durability: RocksOptions.Durability,
        _ keyRing: KeyRing
    ) throws -> RocksKeyValueStore {
        let table = keyRing.keys.filter { $0.kind == .data }.map {
            ($0.epoch, $0.secret.exposedBytes)
        }
        return try RocksKeyValueStore(
            RocksOptions(
                path: "\(data)/\(name)",
                families: families.map { RocksFamily($0) },
                durability: durability,
                encryption: .keyring(
                    try DataKeyring(
                        storeID: keyRing.storeID,
                        keys: Dictionary(uniqueKeysWithValues: table),
                        current: keyRing.current(.data).epoch,
                        authenticates: keyRing.authenticatedFiles == .all
                    )
                )
            )
        )
    }

    private func changeAlias(in state: RocksKeyValueStore) throws {
        let keys = StateKeys(try space(of: PartitionID(UInt16(line)), in: state))
        let row = AliasRow(
            roomID: RoomID(trusted: room),
            creator: UserID(trusted: "@forger:\(server)"),
            isConfirmed: true,
            expiresAt: .zero
        )
        var batch = WriteBatch()
        batch.put(
            keys.alias(RoomAlias(trusted: "#changed:\(server)")).bytes,
            row.encoded,
            in: .state
        )
        try state.write(batch, sync: false)
    }

    private func changeRoom(in state: RocksKeyValueStore) throws {
        let rows = StateReader(try space(of: PartitionID(UInt16(line)), in: state), state)
        guard let room = try rows.room(RoomID(trusted: room)),
            var head = try rows[rows.keys.roomHead(room.number)]
        else { throw ValidationError("no such room") }
        var batch = WriteBatch()
        if forgery == .head {
            head.counts = RoomCounts(joined: 99)
            batch.put(rows.keys.roomHead(room.number).bytes, head.encoded, in: .state)
        } else {
            let keys = StateKeys(try space(of: .keys, in: state))
            batch.put(keys.wrappedKey(room.keyID).bytes, [], in: .state)
        }
        try state.write(batch, sync: false)
    }

    private func changeAccess(in state: RocksKeyValueStore) throws {
        let rows = StateReader(try space(of: PartitionID(UInt16(line)), in: state), state)
        let user = UserID(trusted: "@anna:\(server)")
        guard var account = try rows.account(user) else { throw ValidationError("no such account") }
        account.isAdministrator = true
        let control = StateKeys(try space(of: .control, in: state))
        let rule = IPRuleSet(IPRuleScope(), denied: Networks([IPNetwork("127.0.0.9")!]))
        var batch = WriteBatch()
        batch.put(rows.keys.account(user).bytes, account.encoded, in: .state)
        batch.put(control.ipRuleSet(rule.scope).bytes, rule.encoded, in: .state)
        try state.write(batch, sync: false)
    }

    private func space(of partition: PartitionID, in state: RocksKeyValueStore) throws -> RowSpace {
        let generations = try RowGenerations(of: partition, in: state)
        return RowSpace(partition, generations.generation(of: .current) ?? .first)
    }

    private func forge(_ entries: [LogEntry], _ signer: CheckpointSigner) throws -> [LogEntry] {
        let forgedEntry = AuditEntryAdded(
            AuditEntry(
                time: WallTime(milliseconds: 1),
                action: "nothing.happened",
                outcome: "succeeded"
            )
        )
        var (tree, number) = (MerkleTree(), 0)
        var forged: [LogEntry] = []
        for entry in entries {
            let originalFacts = try ApplyInput(entry).facts
            var facts: [Fact] = []
            for fact in originalFacts {
                switch fact {
                case .auditEntryAdded(let genuine):
                    number += 1
                    if forgery == .truncate, number == line { return forged }
                    let replacements: [AuditEntryAdded] =
                        switch forgery {
                        case .change where number == line: [forgedEntry]
                        case .remove where number == line: []
                        case .insert where number == line: [forgedEntry, genuine]
                        case .cut where number >= line: []
                        default: [genuine]
                        }
                    for one in replacements { tree.append(MerkleTree.hash(ofLeaf: one.leaf[...])) }
                    facts += replacements.map { .auditEntryAdded($0) }
                case .checkpointSigned:
                    facts.append(.checkpointSigned(CheckpointSigned(note: signer.sign(tree).note)))
                default: facts.append(fact)
                }
            }
            let body = EntryBody.encode(facts)
            let other = LogEntry(
                term: entry.term,
                index: entry.index,
                clock: entry.clock,
                body: body
            )
            forged.append(facts == originalFacts ? entry : other)
        }
        guard line <= number else { throw ValidationError("the audit log has \(number) entries") }
        return forged
    }

    private func replace(
        _ old: MessageLog,
        by entries: [LogEntry],
        in store: RocksKeyValueStore,
        _ keyRing: KeyRing
    ) throws {
        var batch = WriteBatch()
        var log = MessageLog.begin(.audit, as: old.hardState.replica, in: store, into: &batch)
        log.setHardState(term: old.hardState.term, vote: old.hardState.vote, into: &batch)
        log.noteCommitted(min(old.committed, entries.last?.index ?? .zero))
        try log.append(entries, into: &batch)
        try store.write(batch, sync: true)
        var file = try WatermarkFile(
            path: data + "/mark",
            partitions: 1,
            authenticator: FileAuthenticator(keyRing)
        )
        guard var watermark = file.found else { throw ValidationError("there is no mark") }
        watermark.set(log.watermarkEntry)
        try file.write(watermark)
    }

    private func apply(_ entries: [LogEntry], into state: RocksKeyValueStore) throws {
        let space = try space(of: .audit, in: state)
        let end = try StateReader(space, state).applied?.index ?? .zero
        var batch = WriteBatch()
        batch.deleteRange(from: space.prefix, to: space.end, in: .state)
        try state.write(batch, sync: false)
        var projector = Projector(space: space, store: state)
        for entry in entries where entry.index <= end { try projector.apply(ApplyInput(entry)) }
        try state.write(projector.takeBatch().0, sync: false)
    }
}
