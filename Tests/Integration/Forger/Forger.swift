import ArgumentParser
import AuditLog
import Encryption
import Homeserver
import KeyFiles
import KeyValue
import Keyspace
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import RocksKeyValue

/// Does to a stopped node what somebody with its root key could. Chain, mark, tree and checkpoints are made anew, so that
/// nothing but the forgery itself gives it away. On each node of a cluster the same comes of it.
@main
struct Forger: ParsableCommand {
    enum Forgery: String, ExpressibleByArgument, CaseIterable {
        case change, remove, insert
        /// All lines from there on go, and their records stay.
        case cut
        /// Their records go, too.
        case truncate
    }

    @Argument(help: "The data folder.") var data: String
    @Argument(help: "The file with the root key.") var key: String
    @Argument(help: "The server's name.") var server: String
    @Argument var forgery: Forgery
    @Argument(help: "Which line, from 1.") var line: Int
    @Flag(help: "Leave the log as it is.") var rowsOnly = false

    func run() throws {
        let root = try RootKeySource.file(path: key).load(RootKeyPolicy(dataDirectory: data)).secret
        let ring = try KeyRingFile(directory: data + "/keys").load(root: root).ring
        let store = try open("log", LogFamilies.all, .synced, ring)
        let state = try open("state", [.state], .noWAL, ring)
        let keys = KeyDirectory(
            store: state,
            ring: try ClusterRingFile(directory: data + "/keys").load(root: root).ring
        )
        keys.use(try space(of: .keys, in: state))
        guard case .found(let seed) = keys.key(ServerSecret.signingSeed.rawValue) else {
            throw ValidationError("the server's keys are not in its rows: stop it in order")
        }
        let log = try MessageLog.recover(.audit, from: store, mark: nil).log
        let entries = try forge(
            log.entries(log.firstIndex..<log.lastIndex.next, maxBytes: .max),
            CheckpointSigner(of: server, seed: seed)
        )
        if !rowsOnly { try replace(log, by: entries, in: store) }
        try fold(entries, into: state)
        try state.close()
        try store.close()
    }

    private func open(
        _ name: String,
        _ families: [ColumnFamily],
        _ durability: RocksOptions.Durability,
        _ ring: KeyRing
    ) throws -> RocksKeyValueStore {
        let table = ring.keys.filter { $0.kind == .data }.map { ($0.epoch, $0.secret.exposedBytes) }
        return try RocksKeyValueStore(
            RocksOptions(
                path: "\(data)/\(name)",
                families: families.map { RocksFamily($0) },
                durability: durability,
                encryption: .keys(
                    current: ring.current(.data).epoch,
                    table: Dictionary(uniqueKeysWithValues: table),
                    storeID: ring.storeID
                )
            )
        )
    }

    private func space(of partition: PartitionID, in state: RocksKeyValueStore) throws -> RowSpace {
        let generations = try RowGenerations(of: partition, in: state)
        return RowSpace(partition, generations.generation(of: .current) ?? .first)
    }

    private func forge(_ entries: [LogEntry], _ signer: CheckpointSigner) throws -> [LogEntry] {
        let lie = AuditLineAdded(
            AuditLine(
                time: WallTime(milliseconds: 1),
                action: "nothing.happened",
                outcome: "succeeded"
            )
        )
        var (tree, number) = (MerkleTree(), 0)
        var forged: [LogEntry] = []
        for entry in entries {
            let said = try FoldInput(entry).facts
            var facts: [Fact] = []
            for fact in said {
                switch fact {
                case .auditLineAdded(let truth):
                    number += 1
                    if forgery == .truncate, number == line { return forged }
                    let lines: [AuditLineAdded] =
                        switch forgery {
                        case .change where number == line: [lie]
                        case .remove where number == line: []
                        case .insert where number == line: [lie, truth]
                        case .cut where number >= line: []
                        default: [truth]
                        }
                    for one in lines { tree.append(MerkleTree.hash(ofLeaf: one.leaf[...])) }
                    facts += lines.map { .auditLineAdded($0) }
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
            forged.append(facts == said ? entry : other)
        }
        guard line <= number else { throw ValidationError("the record has \(number) lines") }
        return forged
    }

    private func replace(
        _ old: MessageLog,
        by entries: [LogEntry],
        in store: RocksKeyValueStore
    ) throws {
        var batch = WriteBatch()
        var log = MessageLog.begin(.audit, as: old.hardState.replica, in: store, into: &batch)
        log.setHardState(term: old.hardState.term, vote: old.hardState.vote, into: &batch)
        log.noteCommitted(min(old.committed, entries.last?.index ?? .zero))
        try log.append(entries, into: &batch)
        try store.write(batch, sync: true)
        var file = try MarkFile(path: data + "/mark", partitions: 1)
        guard var mark = file.found else { throw ValidationError("there is no mark") }
        mark.set(log.markEntry)
        try file.write(mark)
    }

    private func fold(_ entries: [LogEntry], into state: RocksKeyValueStore) throws {
        let space = try space(of: .audit, in: state)
        let end = try StateReader(space, state).applied?.index ?? .zero
        var batch = WriteBatch()
        batch.deleteRange(from: space.prefix, to: space.end, in: .state)
        try state.write(batch, sync: false)
        var folder = RowFolder(space: space, store: state)
        for entry in entries where entry.index <= end { try folder.fold(FoldInput(entry)) }
        try state.write(folder.takeBatch().0, sync: false)
    }
}
