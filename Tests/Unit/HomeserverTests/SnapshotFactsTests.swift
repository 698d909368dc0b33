import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// The rows that facts write to an empty partition, in the order of a Raft snapshot.
struct ProjectedRows: Equatable {
    private var keys: [[UInt8]] = []
    private var values: [[UInt8]] = []

    init(_ facts: [Fact], in partition: PartitionID = .control) throws {
        try self.init(entries: [facts], in: partition)
    }

    init(entries: [[Fact]], in partition: PartitionID = .control) throws {
        let store = MemoryKeyValueStore(families: [.state])
        var projector = Projector(space: .first(of: partition), store: store)
        for (index, facts) in zip(UInt64(2)..., entries) {
            try projector.apply(facts, at: LogIndex(index), term: Term(1), clock: .zero)
        }
        try store.write(projector.takeBatch().0, sync: false)
        var (keys, values) = (keys, values)
        try store.scan(from: [], to: [0xFF], in: .state, reverse: false) { key, value in
            keys.append(Array(key))
            values.append(Array(value))
            return true
        }
        (self.keys, self.values) = (keys, values)
    }

    func forEach(_ body: (Table, inout KeyParser, ArraySlice<UInt8>) throws -> Void) throws {
        for (key, value) in zip(keys, values) {
            let table = try #require(Table(rawValue: key[RowSpace.prefixBytes]))
            try key.withUnsafeBytes { bytes in
                var rest = KeyParser(bytes, skipping: RowSpace.prefixBytes + 1)
                try body(table, &rest, value[...])
            }
        }
    }
}

/// Tests that a restore gives the same result for facts and for the rows that they write.
@Suite("Restore rules for Raft snapshots")
struct SnapshotFactsTests {
    /// How the restore reads a part of the history.
    enum Form: CaseIterable { case facts, rows }

    /// The account @a:t with the user key 9, which has joined the room !r:t.
    private let start: [Fact] = [
        account(keyID: 9),
        .roomCreated(RoomCreated(roomID: "!r:t", version: "11", keyID: 7, creator: "@m:t")),
        member("$j", "join"),
    ]

    private static func account(keyID: UInt64) -> Fact {
        .accountCreated(
            AccountCreated(
                userID: "@a:t",
                keyID: keyID,
                createdAt: 1,
                isAdministrator: true,
                kind: .external(until: 900),
                encryptedCredentials: [1]
            )
        )
    }

    private let deactivation = Fact.accountDeactivated(
        AccountDeactivated(userID: "@a:t", erased: false)
    )

    private func locks(_ locks: AccountLocks) -> Fact {
        .accountLocked(AccountLocked(userID: "@a:t", locks: locks))
    }

    private func password(_ hash: UInt8) -> Fact {
        .credentialsChanged(
            CredentialsChanged(
                userID: "@a:t",
                encryptedCredentials: [hash],
                passwordVersion: UInt64(hash)
            )
        )
    }

    /// Returns a restore that has read the history up to the restore point.
    private func restore(_ facts: [Fact], as form: Form) throws -> RestoredChanges {
        var changes = RestoredChanges()
        (changes.isPointInTime, changes.revivedKeys) = (true, [7, 9])
        changes.require(.latest)
        switch form {
        case .facts: for fact in facts { changes.restore(fact) }
        case .rows:
            try ProjectedRows(facts).forEach {
                try changes.recordRestored(rowOf: $0, &$1, $2, of: .control)
            }
        }
        return changes
    }

    /// Returns all facts that a restore appends.
    private func appended(by changes: RestoredChanges, hasGaps: Bool) throws -> [Fact] {
        var facts = changes.facts(of: .control, hasGaps: hasGaps) + changes.control
        try changes.appendRoomEntries(in: PartitionMap(count: 1), of: ServerName(trusted: "t")) {
            facts += $1
            return LogIndex(50)
        }
        return facts
    }

    /// Returns the facts that a restore appends if it reads `later` in the given form.
    private func appended(after before: [Fact], _ later: [Fact], as form: Form) throws -> [Fact] {
        var changes = try restore(before, as: .facts)
        switch form {
        case .facts: for fact in later { changes.later(fact) }
        case .rows:
            try ProjectedRows(before + later).forEach {
                try changes.recordLater(rowOf: $0, &$1, $2, of: .control)
            }
            changes.recordLaterDeletions()
        }
        return try appended(by: changes, hasGaps: true)
    }

    /// The golden facts that can follow `start`, and states of the account and the room that they lack.
    private var samples: [(name: String, facts: [Fact])] {
        // No log creates an account or a room twice. A stopped backup target has no row to compare.
        let omitted = ["accountCreated", "roomCreated", "backupPlanSet"]
        let golden = GoldenFact.all.filter {
            !omitted.contains($0.description) && (try? ProjectedRows(start + [$0.fact])) != nil
        }
        let plan = BackupPlan(recipient: [9], id: [7], startedAt: 1)
        let kind = AccountKindSet(userID: "@a:t", kind: .external(until: 500))
        let email = EmailSet(userID: "@a:t", row: EmailRow([8], setAt: 5))
        let digest = EmailDigestSet(userID: "@a:t", row: .init(isSubscribed: false))
        let ignored = AccountDataSet(
            userID: "@a:t",
            roomID: nil,
            type: "m.ignored_user_list",
            sealed: [4]
        )
        return golden.map { ($0.description, [$0.fact]) } + [
            ("suspension", [locks(.suspension)]), ("password", [password(5)]),
            ("earlierExpiry", [.accountKindSet(kind)]), ("address", [.emailSet(email)]),
            ("unsubscription", [.emailDigestSet(digest)]), ("deactivation", [deactivation]),
            ("ban", [member("$b", "ban")]), ("ignoredUsers", [.accountDataSet(ignored)]),
            ("backup", [.backupPlanSet(BackupPlanSet(target: "/b", plan: plan))]),
        ]
    }

    /// A new rule fails here or in the next test until `SnapshotFacts` converts its table.
    @Test("The state at the restore point has the same effect as facts and as rows")
    func restoredState() throws {
        let samples = samples
        #expect(samples.count > 100)
        // Each history reveals other parts of the restored state.
        let histories: [[Fact]] = [
            [], samples.flatMap(\.facts), [deactivation], [locks([]), member("$c", "ban")],
            [member("$k", "leave")], [member("$u", "leave", after: ["$b"])],
        ]
        for sample in samples {
            let restores = try Form.allCases.map { try restore(start + sample.facts, as: $0) }
            #expect(Set(restores[0].revivedOwners) == Set(restores[1].revivedOwners))
            for later in histories {
                let results = try restores.map { changes in
                    var changes = changes
                    for fact in later { changes.later(fact) }
                    return try [false, true].map { try appended(by: changes, hasGaps: $0) }
                }
                #expect(results[0] == results[1], "\(sample.name)")
            }
        }
    }

    @Test("A later change leads to the same state as a fact and as a row")
    func laterChanges() throws {
        var different: Set<String> = []
        for sample in samples {
            let states = try Form.allCases.map {
                try ProjectedRows(start + appended(after: start, sample.facts, as: $0))
            }
            if states[0] != states[1] { different.insert(sample.name) }
        }
        #expect(
            different == [
                // A row does not show an erasure, which the destroyed user key does.
                "accountDeactivated",
                // Both forms raise the password version, but the row's form does so twice.
                "sessionsEnded",
            ]
        )
    }

    @Test("A later row of another account with the same name changes nothing")
    func reusedName() throws {
        let later = [Self.account(keyID: 8), password(5), locks([])]
        let before = start + [locks(.byAdministrator)]
        let unchanged = try appended(after: before, [], as: .facts)
        for form in Form.allCases {
            #expect(try appended(after: before, later, as: form) == unchanged)
        }
    }

    @Test("A later deactivation locks the account and keeps its password", arguments: Form.allCases)
    func laterDeactivation(form: Form) throws {
        let unchanged = try appended(after: start, [], as: .facts)
        let facts = try appended(after: start, [deactivation], as: form)
        #expect(facts == [locks(.byAdministrator)] + unchanged)
    }

    @Test("A later row does not reopen a deactivated account", arguments: Form.allCases)
    func laterReactivation(form: Form) throws {
        let later = [Fact.accountReactivated(AccountReactivated(userID: "@a:t")), password(5)]
        let before = start + [deactivation]
        #expect(
            try appended(after: before, later, as: form) == appended(after: before, [], as: .facts)
        )
    }

    @Test("A later row does not repeat a deactivation that the administrator discards")
    func discardedDeactivation() throws {
        var changes = try restore(start, as: .rows)
        changes.discards = [try #require(LaterChange.Selector("deactivation"))]
        changes.later(deactivation)
        try ProjectedRows(start + [deactivation]).forEach {
            try changes.recordLater(rowOf: $0, &$1, $2, of: .control)
        }
        #expect(changes.facts(of: .control, hasGaps: false) == [])
    }
}
