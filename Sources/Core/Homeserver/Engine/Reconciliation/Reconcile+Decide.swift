import Encryption
import MatrixModel
import MatrixRules
import Primitives
import Projections

/// Decides the repairs.
extension Reconcile {
    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        if let index = decider.busyScopes[Self.finishScope] { return .wait(until: index) }
        let rows = decider.rows
        guard try rows.reconciliation().completed < recovery else { return .appending([], context) }
        var facts: [Fact] = []
        switch repair {
        case .rewindPushers(let user, let end): facts = try rows.rewindPushers(of: user, to: end)
        case .rewindDelivery(let user, let end, let start):
            facts = try decider.rewindDelivery(of: user, to: end, start: start)
        case .signOut(let user, let locks): return try decider.signOut(user, adding: locks, context)
        case .deactivate(let command): return try command.decide(in: &decider, context)
        case .retire(let user, let keyID): return try decider.retire(user, keyID: keyID, context)
        case .exclude(let user, let room, let isBan, let replaced):
            let slot = StateSlot("m.room.member", user.raw)
            guard let head = try decider.head(room, loading: [slot]),
                head.event(at: slot)?.eventID == replaced
            else { break }
            var events = ServerEvents(head, context)
            let content: JSONValue = ["membership": isBan ? "ban" : "leave"]
            var refusal = try events.set(slot, to: content, in: &decider)
            // A room whose key is gone accepts only a leave.
            if case .rejected? = refusal {
                refusal = try events.set(slot, to: ["membership": "leave"], in: &decider)
            }
            if case .parked? = refusal { return .parked }
            facts = events.finish(in: &decider)
        case .resendMembership(let user, let room):
            facts = try decider.resendMembership(of: user, in: room)
        case .leaveLostRoom(let user, let room):
            guard let row = try rows.membership(user, room), row.position > .zero else { break }
            var leave = MembershipForwarded(row, of: user, in: room, at: .zero).change
            (leave.membership, leave.sender) = ("leave", user)
            (leave.position, leave.strippedState) = (0, [])
            facts = [.membershipChanged(leave)]
        case .removeAlias(let alias, let room):
            guard try rows.alias(alias)?.roomID == room else { break }
            facts = [.aliasRemoved(AliasRemoved(alias: alias))]
        case .placeHold(let room):
            return try SetLegalHold(roomID: room, isHeld: true).decide(in: &decider, context)
        case .announce(let changes): facts = changes.map(Fact.deviceListChanged)
        case .finish:
            facts = [.partitionReconciled(PartitionReconciled(recovery: recovery))]
            // The lost entries may have placed a legal hold or extended a room's retention.
            if rows.partition == .control { facts.append(.expiryPauseSet(.init(isPaused: true))) }
        }
        return .appending(facts, context)
    }
}

extension Decision {
    /// Without facts, the result waits for the entries in flight, which may contain the repair.
    fileprivate static func appending(_ facts: [Fact], _ context: DecisionContext) -> Decision {
        facts.isEmpty ? .repeated(.done, after: context.nextIndex.previous) : .append(facts, .done)
    }
}

extension StateReader {
    /// Returns the facts that move a user's push positions back to before `end`.
    func rewindPushers(of user: UserID, to end: DeliveryPosition) throws -> [Fact] {
        var facts: [Fact] = []
        for (id, row) in try allPushers(of: user) {
            guard let last = try pushed(to: id, of: user)[end.partition], last >= end.position
            else { continue }
            let (partition, position) = (end.partition.raw, end.position.raw &- 1)
            let moved = EventsPushed(userID: user, id: id, partition: partition, position: position)
            // The push service reads the positions again only if `setAt` has changed.
            let renewed = PusherSet(
                userID: user,
                id: id,
                deviceID: row.deviceID,
                setAt: row.setAt.adding(milliseconds: 1),
                sealed: row.sealed
            )
            facts += [.eventsPushed(moved), .pusherSet(renewed)]
        }
        return facts
    }
}

extension Decider {
    /// The amount by which a counter skips the values that the lost entries may have used.
    private static var counterGap: UInt64 { 1 << 24 }

    fileprivate func rewindDelivery(
        of bot: UserID,
        to end: DeliveryPosition,
        start: StreamPosition
    ) throws -> [Fact] {
        guard try rows.account(bot)?.isDeactivated == false else { return [] }
        let directory = AccountDirectory(map, storage: homes)
        let stored = try rows.deliveryCursor(of: bot) ?? DeliveryCursor()
        var change = DeliveryCursorSet(userID: bot, row: stored)
        change.row.rewind(to: end, start: start, directory)
        for number in stored.setAside.suffix(DeliveryCursor.pendingEventsMax) {
            guard var event = try rows.setAsideEvent(number, of: bot) else { continue }
            if event.location.isAtOrAfter(end, directory) { event.location.position = .zero }
            change.setAside.append(event)
        }
        // Receivers ignore a transaction whose ID, which contains the revision, they have seen.
        change.row.revision += end.partition == partition ? Self.counterGap : 1
        change.isRepair = true
        return [.deliveryCursorSet(change)]
    }

    /// Revokes the same credentials as `RevokeCredentials`, but keeps the devices and their keys.
    fileprivate mutating func signOut(
        _ user: UserID,
        adding locks: AccountLocks,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let account = try rows.account(user) else { return .appending([], context) }
        let factors = try withFactors(of: user) { decider, key, factors in
            var factors = factors
            (factors.appPasswords, factors.approvals) = ([], [])
            factors.revocationCount += Self.counterGap
            return .append([decider.store(factors, of: user, key)], .done)
        }
        if case .parked = factors { return .parked }
        let devices = try rows.devices(user).map(\.deviceID)
        let signedOut = SessionsEnded(
            userID: user,
            deviceIDs: devices,
            passwordVersion: account.passwordVersion + Self.counterGap,
            at: context.now
        )
        var facts: [Fact] = [.sessionsEnded(signedOut)]
        guard !account.isDeactivated else { return .append(facts, .done) }
        // Unreadable factors grant no access, and must not stop the recovery.
        if case .append(let stored, _) = factors { facts += stored }
        facts += [
            .oneTimeKeysVoided(OneTimeKeysVoided(userID: user, devices: devices.map { .init($0) })),
            .openIDTokensSet(OpenIDTokensSet(userID: user, tokens: [])),
        ]
        facts += try cancelDelayedEvents(of: user) { _ in true }
        if !account.restrictions.isSuperset(of: locks) {
            let all = account.restrictions.union(locks)
            facts.append(.accountLocked(AccountLocked(userID: user, locks: all)))
        }
        return .append(facts, .done)
    }

    fileprivate mutating func retire(
        _ user: UserID,
        keyID: UInt64,
        _ context: DecisionContext
    ) throws -> Decision {
        guard try rows.account(user) == nil else { return .appending([], context) }
        guard let keyID = keyID != 0 ? keyID : try keyForNewAccount(user)?.id.raw else {
            return .parked
        }
        let facts = LostAccounts.replacement(
            of: user,
            keyID: keyID,
            home: partition,
            at: context.now
        )
        let deactivated = AccountDeactivated(userID: user, erased: false)
        return .append(facts + [.accountDeactivated(deactivated)], .done)
    }

    fileprivate mutating func resendMembership(of user: UserID, in id: RoomID) throws -> [Fact] {
        let slot = StateSlot("m.room.member", user.raw)
        // A member event in flight has its own message.
        guard let room = try rows.room(id), var head = try head(id, loading: [slot]),
            let stored = try rows.state("m.room.member", ByteString(user), in: room),
            let event = head.event(at: slot), event.eventID == stored.event.eventID
        else { return [] }
        return try membershipMessage(event, user, in: &head, at: stored.position, false)
    }
}
