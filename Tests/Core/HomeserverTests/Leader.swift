import Encryption
import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// Every key there could be, each a function of its number.
struct NumberedKeys: KeyReader {
    func key(_ id: UInt64) -> KeyLookup {
        var generator = SeededGenerator(seed: id)
        return .found(
            SecretKey((0..<32).map { _ in UInt8(truncatingIfNeeded: generator.next()) })
        )
    }

    func nextKeyID() throws -> UInt64 { 1 }
    var signer: SigningKey? {
        SigningKey(version: "1", seed: [UInt8](repeating: 3, count: 32))
    }
    var wrapper: WrapKey? { nil }
    func unwrap(_ wrapped: [UInt8]) -> SecretKey? { nil }
}

/// A partition's leader over rows in memory, without the log between: decides, folds, writes.
struct Leader {
    static let name = "t.example"
    static let partition = PartitionID(1)

    let store = MemoryKeyValueStore(families: [.state], durability: .noWAL())
    private let partition: PartitionID
    private(set) var decider: Decider
    private var folder: RowFolder
    private var index = LogIndex.zero
    private var milliseconds: UInt64 = 1_700_000_000_000
    private var commands: UInt64 = 0

    init(seed: UInt8, of partition: PartitionID = Self.partition) throws {
        self.partition = partition
        folder = RowFolder(space: .first(of: partition), store: store)
        decider = Self.server(of: partition, over: store, seed: seed)
        try record([.keyBlockGranted(KeyBlockGranted(first: 1, count: 64))])
    }

    /// One with an account, which has a password.
    init(withAccount user: UserID) throws {
        try self.init(seed: 1)
        let account = CreateAccount(
            userID: user,
            passwordHash: "$h$",
            isAdministrator: false,
            device: nil
        )
        _ = try run(.createAccount(account))
    }

    private static func server(
        of partition: PartitionID,
        over store: MemoryKeyValueStore,
        seed: UInt8
    ) -> Decider {
        Decider(
            partition: partition,
            map: PartitionMap(count: 1),
            server: ServerName(trusted: name),
            rows: StateReader(.first(of: partition), store),
            keys: NumberedKeys(),
            random: RandomStream(seed: [UInt8](repeating: seed, count: 32))
        )
    }

    var space: StorageSpace {
        get { decider.space }
        set { decider.space = newValue }
    }

    var limits: AccountLimits {
        get { decider.limits }
        set { decider.limits = newValue }
    }

    var reader: StateReader {
        StateReader(.first(of: partition), store)
    }

    /// What no command leads to.
    mutating func record(_ facts: [Fact]) throws {
        index = index.next
        try folder.fold(
            facts,
            at: index,
            term: Term(1),
            clock: HybridTimestamp(milliseconds: milliseconds)
        )
        let (batch, _) = folder.takeBatch()
        try store.write(batch, sync: false)
        folder.written()
        decider.applied(upTo: index)
    }

    /// What became of a command, and what another leader, that has read the rows only, would have
    /// made of it.
    struct Outcome {
        var decision: Decision
        var facts: [Fact]?
        var factsFromRows: [Fact]?

        var rejection: MatrixError? {
            if case .rejected(let error) = decision { error } else { nil }
        }
        /// What was answered without anything being recorded.
        var repeated: CommandAnswer? {
            if case .repeated(let answer, _) = decision { answer } else { nil }
        }
    }

    private mutating func next(_ action: Command.Action) -> (Command, DecisionContext) {
        milliseconds += 1_000
        commands += 1
        let command = Command(
            id: CommandID(high: commands, low: 0),
            answerLifetime: Command.clientLifetime,
            action: action
        )
        let context = DecisionContext(
            now: WallTime(milliseconds: milliseconds),
            recordTime: WallTime(milliseconds: milliseconds),
            nextIndex: index.next,
            visible: index
        )
        return (command, context)
    }

    /// Decides a command and records nothing yet: what follows from it is under way.
    mutating func decide(_ action: Command.Action) throws -> Decision {
        let (command, context) = next(action)
        return try decider.decide(command, context)
    }

    mutating func run(_ action: Command.Action) throws -> Outcome {
        let (command, context) = next(action)
        var other = Self.server(of: partition, over: store, seed: 0)
        other.random = decider.random
        other.limits = decider.limits
        let decision = try decider.decide(command, context)
        let outcome = Outcome(
            decision: decision,
            facts: facts(decision),
            factsFromRows: facts(try other.decide(command, context))
        )
        if let facts = outcome.facts { try record(facts) }
        return outcome
    }

    /// Makes a room's counts what they would be after years, for a leader that begins now.
    mutating func count(_ roomID: RoomID, as counts: RoomCounts) throws {
        let room = try #require(try reader.room(roomID))
        var head = try #require(try reader.head(room))
        head.counts = counts
        var batch = WriteBatch()
        batch.put(reader.keys.roomHead(room.number).bytes, head.encoded, in: .state)
        try store.write(batch, sync: false)
        folder = RowFolder(space: .first(of: partition), store: store, applied: folder.applied)
        decider.reset()
    }

    private func facts(_ decision: Decision) -> [Fact]? {
        guard case .append(let facts, _) = decision else { return nil }
        return facts
    }
}
