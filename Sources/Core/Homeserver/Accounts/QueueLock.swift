package import MatrixModel
package import Primitives
package import Projections

extension QueueLock {
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        .append(LockRequested(self, at: context.logTime, stage: .queued).queueingFacts, .done)
    }
}

extension LockRequested {
    /// The progress of a request.
    package enum Stage: UInt8, Sendable {
        case queued
        /// The account's partition has the request. The message in the outbox also has this stage.
        case received
        /// The request has locked the account, so its withdrawal may unlock the account.
        case locked
    }

    package var restoreRule: RestoreRule { .keepPendingLock(self) }
    package var recoveryRule: RecoveryRule { .reconciled }

    package var scopes: [ByteString] { request.lock.scopes }

    func with(_ stage: Stage) -> Self { Self(request, at: time, stage: stage) }

    /// The facts of the queue's partition. The second reads the sequence number of the first.
    var queueingFacts: [Fact] {
        [with(.received).queued(for: request.home), .lockRequested(with(.queued))]
    }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        let (lock, rows) = (request.lock, decider.rows)
        // A withdrawal must not lift a lock that the other side of the cut has placed.
        guard try rows.account(lock.userID)?.keyID == request.keyID,
            try lock.isLocked || rows[rows.keys.queuedLock(lock)] != nil
        else { return .recorded }
        switch try lock.decideChange(in: &decider, context) {
        case .append(let facts, _):
            return .replaced(facts + [.lockRequested(with(lock.isLocked ? .locked : .received))])
        case .parked: return .parked
        default: return .recorded
        }
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.queuedLock(request.lock)
        switch stage {
        case .queued where request.lock.isLocked:
            rows.put(key, try rows[rows.keys.outboxNext(request.home)] ?? Counter(0))
        case .locked: rows.put(key, Counter(0))
        case .queued, .received: rows.delete(key)
        }
        rows.notify(.locked(userID: request.lock.userID))
    }
}

extension LockAccount {
    /// Returns the fact that protects this lock from the withdrawal of an equal queued lock, which
    /// may still be on its way. Returns nil if no queued lock has locked the account.
    func confirmationOfQueuedLock(in decider: Decider, _ context: DecisionContext) throws -> Fact? {
        let rows = decider.rows
        guard isLocked, try rows[rows.keys.queuedLock(self)] != nil,
            let account = try rows.account(userID)
        else { return nil }
        let request = QueueLock(self, keyID: account.keyID, home: decider.partition)
        return .lockRequested(LockRequested(request, at: context.logTime, stage: .received))
    }
}

extension StateKeys {
    /// The key of a lock's outbox sequence number. The account's own partition stores zero.
    fileprivate func queuedLock(_ lock: LockAccount) -> RowKey<Counter> {
        RowKey(key(.queuedLock).text(lock.userID.raw).raw([lock.reason.rawValue]))
    }
}

extension StateReader {
    /// Returns the locks of a user that this partition has queued and `home` has not received.
    ///
    /// - Parameter home: The account's partition in the same view. The entry that ends the pending
    ///   state also locks the account, so no view lacks both locks.
    package func pendingLocks(of user: UserID, in home: StateReader) throws -> AccountLocks {
        var locks: AccountLocks = []
        try rows(RowPrefix<Counter>(keys.key(.queuedLock).text(user.raw))) { key, sequence in
            if let reason = key.raw(1),
                try sequence.value > home.counter(home.keys.inboxSequence(partition))
            {
                locks.formUnion(AccountLocks(rawValue: reason[0]))
            }
            return true
        }
        return locks
    }

    /// Returns the users for whom this partition has a pending lock.
    ///
    /// - Parameter home: Returns the partition of an account.
    package func usersWithPendingLocks(home: (UserID) -> StateReader) throws -> Set<UserID> {
        var users: Set<UserID> = []
        try rows(RowPrefix<Counter>(keys.key(.queuedLock))) { key, _ in
            if let user = key.text(as: UserID.self) { users.insert(user) }
            return true
        }
        return try users.filter { try !pendingLocks(of: $0, in: home($0)).isEmpty }
    }
}

extension Topology {
    /// Returns the partitions that can queue locks: the control partition, and the first partition
    /// of each region.
    package func lockQueues(_ map: PartitionMap) -> [PartitionID] {
        guard isMultiRegion else { return [] }
        return [.control] + regions.indices.compactMap { map.reservedBlock($0).first }
    }
}
