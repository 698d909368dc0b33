import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

@Suite("Pending locks")
struct PendingLockTests {
    private static let user: UserID = "@anna:t.example"

    /// The two sides of a network cut.
    private struct Cut {
        var queue: Leader
        var home: Leader
        /// The facts of both sides, by log entry.
        var entries: [(PartitionID, [Fact])] = []

        init() throws {
            (queue, home) = try (Leader(seed: 2, of: .control), Leader(withAccount: user))
        }

        var pending: AccountLocks {
            get throws { try queue.reader.pendingLocks(of: user, in: home.reader) }
        }

        var stored: AccountLocks? { get throws { try home.reader.account(user)?.locks } }

        mutating func request(
            _ isLocked: Bool,
            for reason: AccountLocks = .byAdministrator,
            keyID: UInt64 = 1
        ) throws {
            let lock = LockAccount(userID: user, for: reason, isLocked: isLocked)
            let command = QueueLock(lock, keyID: keyID, home: home.reader.partition)
            entries.append((.control, try queue.run(.queueLock(command)).facts ?? []))
        }

        mutating func setDirectly(_ isLocked: Bool) throws {
            let lock = LockAccount(userID: user, for: .byAdministrator, isLocked: isLocked)
            _ = try home.run(.lockAccount(lock))
        }

        mutating func heal() throws {
            var messages: [(UInt64, [UInt8])] = []
            try queue.reader.outbox { _, sequence, bytes in
                messages.append((sequence, bytes))
                return true
            }
            for (sequence, bytes) in messages {
                var reader = ByteReader(bytes)
                let delivery = DeliverMessage(
                    source: .control,
                    sequence: sequence,
                    after: nil,
                    message: try Fact(from: &reader)
                )
                let facts = try home.run(.deliverMessage(delivery)).facts ?? []
                entries.append((home.reader.partition, facts))
            }
        }
    }

    @Test("A lock is pending until it is stored, and can then be lifted as usual")
    func delivery() throws {
        var cut = try Cut()
        try cut.request(true)
        try cut.request(true, for: .byLDAP)
        #expect(try cut.pending == [.byAdministrator, .byLDAP] && cut.stored == [])
        try cut.heal()
        #expect(try cut.pending == [] && cut.stored == [.byAdministrator, .byLDAP])
        try cut.setDirectly(false)
        #expect(try cut.pending == [] && cut.stored == .byLDAP)
    }

    @Test("A withdrawal lifts only its own lock", arguments: [false, true])
    func withdrawal(isLockedElsewhere: Bool) throws {
        var cut = try Cut()
        // An earlier cut must leave no right to unlock the account.
        try cut.request(true)
        try cut.heal()
        try cut.setDirectly(false)
        try cut.request(true)
        try cut.setDirectly(isLockedElsewhere)
        try cut.request(false)
        #expect(try cut.pending == [])
        try cut.heal()
        #expect(try cut.stored == (isLockedElsewhere ? .byAdministrator : []))
    }

    @Test("A withdrawal keeps a direct lock that followed its own lock", arguments: [false, true])
    func lateWithdrawal(isUnlockedFirst: Bool) throws {
        var cut = try Cut()
        try cut.request(true)
        try cut.heal()
        if isUnlockedFirst { try cut.setDirectly(false) }
        try cut.setDirectly(true)
        try cut.request(false)
        try cut.heal()
        #expect(try cut.stored == .byAdministrator)
    }

    @Test("A queued lock does not affect another account with the same name")
    func reusedName() throws {
        var cut = try Cut()
        try cut.request(true, keyID: 99)
        try cut.heal()
        #expect(try cut.pending == [] && cut.stored == [])
    }

    @Test("A restore queues a later lock again unless it was delivered", arguments: [false, true])
    func restore(isDelivered: Bool) throws {
        var cut = try Cut()
        try cut.request(true)
        if isDelivered { try cut.heal() }
        var changes = RestoredChanges()
        for (partition, facts) in cut.entries {
            changes.recordLater(facts, at: LogIndex(5), clock: .zero, of: partition)
        }
        var restored = try Cut()
        try restored.queue.record(changes.control)
        #expect(try restored.pending == (isDelivered ? [] : .byAdministrator))
        try restored.heal()
        #expect(try restored.stored == (isDelivered ? [] : .byAdministrator))
    }
}
