import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests that the state store is a function of the log, independent of batch boundaries and flush
/// points.
@Suite("Log replay")
struct ReplayTests {
    private static let partition = PartitionID(1)
    private static let count: UInt64 = 700

    private func makeStore() -> MemoryKeyValueStore {
        MemoryKeyValueStore(families: [.state], durability: .noWAL())
    }

    /// Applies the entries in batches and writes their rows.
    private func apply(
        _ entries: ArraySlice<RandomFacts.Entry>,
        into store: MemoryKeyValueStore,
        batchSize: () -> Int
    ) throws {
        var projector = Projector(space: .first(of: Self.partition), store: store)
        var rest = entries
        while !rest.isEmpty {
            for entry in rest.prefix(batchSize()) {
                try projector.apply(entry.facts, at: entry.index, term: Term(1), clock: entry.clock)
                rest.removeFirst()
            }
            let (batch, _) = projector.takeBatch()
            try store.write(batch, sync: false)
            projector.written()
        }
    }

    private func rows(_ store: MemoryKeyValueStore) throws -> [[UInt8]: [UInt8]] {
        var rows: [[UInt8]: [UInt8]] = [:]
        let end = [UInt8](repeating: 0xFF, count: 64)
        try store.scan(from: [], to: end, in: .state, reverse: false) { key, value in
            rows[Array(key)] = Array(value)
            return true
        }
        return rows
    }

    /// Returns a readable description of each row that differs, with the name of its table.
    private func difference(_ one: [[UInt8]: [UInt8]], _ other: [[UInt8]: [UInt8]]) -> [String] {
        Set(one.keys).union(other.keys).filter { one[$0] != other[$0] }.map { key in
            let table = Table(rawValue: key[RowSpace.prefixBytes]).map { "\($0)" } ?? "?"
            return "\(table) \(key) \(one[key] ?? []) \(other[key] ?? [])"
        }.sorted()
    }

    @Test("A room's head is current after a batch with more rooms than the cache holds was taken")
    func headAfterSnapshotCut() throws {
        let entries = RandomFacts.entries(Self.count, seed: 1)
        let manyRooms = (0..<5_000).map {
            Fact.roomCreated(
                RoomCreated(roomID: "!many\($0):t", version: "11", keyID: 7, creator: "@u:t")
            )
        }
        func rows(isCut: Bool) throws -> [[UInt8]: [UInt8]] {
            let store = makeStore()
            var projector = Projector(space: .first(of: Self.partition), store: store)
            var index = LogIndex.zero
            func apply(_ facts: [Fact]) throws {
                index = index.next
                try projector.apply(facts, at: index, term: Term(1), clock: entries[0].clock)
            }
            for fact in manyRooms { try apply([fact]) }
            for entry in entries.prefix(350) { try apply(entry.facts) }
            // A Raft snapshot takes a batch, which is written only at the end of the iteration.
            let cut = isCut ? [projector.takeBatch().0] : []
            for entry in entries.dropFirst(350) { try apply(entry.facts) }
            for batch in cut + [projector.takeBatch().0] { try store.write(batch, sync: false) }
            return try self.rows(store)
        }
        #expect(try difference(rows(isCut: true), rows(isCut: false)).isEmpty)
    }

    @Test("The applied rows do not depend on batch boundaries", arguments: UInt64(1)...4)
    func batches(seed: UInt64) throws {
        let entries = RandomFacts.entries(Self.count, seed: seed)
        let single = makeStore()
        try apply(entries[...], into: single) { 1 }
        var generator = SeededGenerator(seed: seed)
        let grouped = makeStore()
        try apply(entries[...], into: grouped) { 1 + Int(generator.next() % 40) }
        #expect(difference(try rows(single), try rows(grouped)) == [])
    }

    @Test(
        "Replaying from the last flush after a crash produces the same rows",
        arguments: UInt64(1)...4
    )
    func flushes(seed: UInt64) throws {
        let entries = RandomFacts.entries(Self.count, seed: seed)
        let whole = makeStore()
        try apply(entries[...], into: whole) { 7 }
        let expected = try rows(whole)
        var generator = SeededGenerator(seed: seed)
        for _ in 0..<20 {
            let flushed = Int(generator.next() % (Self.count + 1))
            let lost = flushed + Int(generator.next() % (Self.count + 1 - UInt64(flushed)))
            let store = makeStore()
            func some() -> Int { 1 + Int(generator.next() % 10) }
            try apply(entries[..<flushed], into: store, batchSize: some)
            try store.flush(wait: true)
            try apply(entries[flushed..<lost], into: store, batchSize: some)
            store.crash()
            let applied = try StateReader(.first(of: Self.partition), store).applied?.index.raw ?? 0
            #expect(applied == UInt64(flushed), "what was not flushed is lost")
            try apply(entries[Int(applied)...], into: store, batchSize: some)
            #expect(difference(expected, try rows(store)) == [], "\(flushed), \(lost)")
        }
    }

    /// Returns the hash of each entry. `restarts` decides after each batch whether a new projector
    /// with empty caches continues.
    private func hashes(
        _ entries: ArraySlice<RandomFacts.Entry>,
        in store: MemoryKeyValueStore,
        generation: Generation = .first,
        batchSize: () -> Int = { 1 },
        restarts: () -> Bool = { false }
    ) throws -> [UInt32] {
        let space = RowSpace(Self.partition, generation)
        func open() throws -> Projector {
            Projector(space: space, store: store, applied: try StateReader(space, store).applied)
        }
        var (projector, rest, hashes) = (try open(), entries, [UInt32]())
        while !rest.isEmpty {
            for entry in rest.prefix(batchSize()) {
                try projector.apply(entry.facts, at: entry.index, term: Term(1), clock: entry.clock)
                hashes.append(projector.entryHash)
                rest.removeFirst()
            }
            try store.write(projector.takeBatch().0, sync: false)
            projector.written()
            if restarts() { projector = try open() }
        }
        return hashes
    }

    @Test(
        "The hash of an entry depends neither on batches nor on restarts nor on the generation",
        arguments: UInt64(1)...12
    )
    func entryHashes(seed: UInt64) throws {
        let entries = RandomFacts.entries(Self.count, seed: seed)[...]
        let expected = try hashes(entries, in: makeStore())
        #expect(Set(expected).count > entries.count / 4)
        #expect(try hashes(entries, in: makeStore(), restarts: { true }) == expected)
        var generator = SeededGenerator(seed: seed)
        let grouped = try hashes(
            entries,
            in: makeStore(),
            generation: Generation(255),
            batchSize: { 1 + Int(generator.next() % 60) },
            restarts: { generator.next() % 3 == 0 }
        )
        #expect(grouped == expected)
    }

    @Test("An entry that rewrites a changed row has another hash, even if the row is cached")
    func changedRow() throws {
        let space = RowSpace.first(of: Self.partition)
        let clock = HybridTimestamp(milliseconds: 1)
        func hash(depth: UInt64?) throws -> UInt32 {
            let store = makeStore()
            var projector = Projector(space: space, store: store)
            let created = RoomCreated(roomID: "!r:t", version: "11", keyID: 7, creator: "@u:t")
            try projector.apply(
                [.roomCreated(created)],
                at: LogIndex(1),
                term: Term(1),
                clock: clock
            )
            var batch = projector.takeBatch().0
            try store.write(batch, sync: false)
            let rows = StateReader(space, store)
            let key = rows.keys.roomHead(try #require(try rows.room("!r:t")).number)
            var head = try #require(try rows[key])
            head.depth = depth ?? head.depth
            batch = WriteBatch()
            batch.put(key.bytes, head.encoded, in: .state)
            try store.write(batch, sync: false)
            projector = Projector(space: space, store: store)
            let fact = Fact.roomPublished(RoomPublished(roomID: "!r:t", isPublic: true))
            try projector.apply([fact], at: LogIndex(2), term: Term(1), clock: clock)
            return projector.entryHash
        }
        #expect(try hash(depth: nil) == hash(depth: 0))
        #expect(try hash(depth: nil) != hash(depth: 1))
    }

    @Test("The random facts cover every kind and table, and overwrite each other's rows")
    func coverage() throws {
        let entries = RandomFacts.entries(Self.count, seed: 1)
        let replayed = (1...4).flatMap { RandomFacts.entries(Self.count, seed: $0) }
        let kinds = Set(replayed.flatMap { $0.facts.map { type(of: $0.payload).kind } })
        // Kinds 64, 65, 133, 155 and 208 are never applied directly. The generator lacks the kinds
        // 72, 73 and 192, which belong to the key partition.
        let declared = Set(GoldenFact.all.map { type(of: $0.fact.payload).kind })
        #expect(declared.symmetricDifference(kinds) == [64, 65, 72, 73, 133, 155, 192, 208])
        let store = makeStore()
        try apply(entries[...], into: store) { 1 }
        // No fact writes these tables. An outbox floor comes from an accepted data loss, the
        // partition's group and restarts from Raft entries, and the generations from startup.
        let unwritten = Set([Table.outboxFloor, .group, .restart, .generations].map(\.rawValue))
        // The tables from 0xFC on belong to the test-only level.
        let written = Set(Table.allCases.map(\.rawValue).filter { $0 < 0xFC }).subtracting(
            unwritten
        )
        // A table that is empty at the end of one history is populated by another.
        var tables = Set(try rows(store).keys.map { $0[RowSpace.prefixBytes] })
        for seed in 2...60 as ClosedRange<UInt64> where tables != written {
            let other = makeStore()
            try apply(RandomFacts.entries(Self.count, seed: seed)[...], into: other) { 1 }
            tables.formUnion(try rows(other).keys.map { $0[RowSpace.prefixBytes] })
        }
        #expect(tables == written)
        #expect(try rows(store).count < entries.reduce(0) { $0 + $1.facts.count } * 2)
    }
}
