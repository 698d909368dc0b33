package import MatrixModel
package import Primitives
package import Projections

/// The commands that make the partitions agree again after the recovery of a region.
///
/// A restarted partition has lost its entries after the *cut*, and new entries reuse their indexes.
/// It stays closed, so that no user can act on a lost ban or logout, until the leader of the
/// control partition has committed these stages:
/// 1. Push and delivery cursors move back to the cut.
/// 2. Recovered accounts are signed out and lose their one-time keys, which the lost region may
///    have issued. Memberships, aliases, locks and legal holds are repaired.
/// 3. The other partitions are marked as reconciled, so that they ignore a delayed repair. Expiry
///    pauses, because a legal hold may be lost.
/// 4. The closed partitions open when the others have received the repaired memberships.
///
/// Clients' positions beyond the cut are repaired when they are used. A sync token causes an
/// initial sync, and pagination continues at the cut. Receipts, email digests and the search index
/// need no repair. A change that never left the region leaves no evidence, and stays lost.
///
/// A plan depends only on the stored rows, so a new plan continues the work after any failure. The
/// cost is linear in the number of memberships.
package struct ReconciliationPlan {
    /// A consistent view of all partitions, taken after a read barrier.
    package struct Source {
        let directory: AccountDirectory
        let server: ServerName
        let reader: (PartitionID) -> StateReader
        let key: (UInt64) -> KeyLookup

        package init(
            _ directory: AccountDirectory,
            server: ServerName,
            reader: @escaping (PartitionID) -> StateReader,
            key: @escaping (UInt64) -> KeyLookup
        ) {
            (self.directory, self.server) = (directory, server)
            (self.reader, self.key) = (reader, key)
        }

        /// Returns the messages of a partition that their targets have not applied.
        func undelivered(_ sender: PartitionID, to targets: [PartitionID]) throws -> [Fact] {
            var received: [PartitionID: UInt64] = [:]
            for rows in targets.map(reader) {
                received[rows.partition] = try rows.counter(rows.keys.inboxSequence(sender))
            }
            var messages: [ByteReader] = []
            try reader(sender).outbox { target, sequence, message in
                if sequence > received[target] ?? .max { messages.append(ByteReader(message)) }
                return true
            }
            return try messages.indices.flatMap { index -> [Fact] in
                let message = try Fact(from: &messages[index])
                guard case .messageBundle(let bundle) = message else { return [message] }
                return bundle.messages.map(\.fact)
            }
        }
    }

    /// A command and its partition.
    package typealias Step = (partition: PartitionID, action: Command.Action)

    /// The steps. Those of one stage may run concurrently, and must all succeed before the next
    /// stage begins. The caller makes new plans until the recovery is complete.
    package private(set) var stages: [[Step]] = []

    private let recovery: UInt64
    private let source: Source
    private var tails: [PartitionID: LostTail] = [:]
    private var steps: [Step] = []
    /// The recovered accounts that this plan deactivates, and the lost ones.
    private var departed: Set<UserID> = []
    /// The names that have a home in a closed partition, but no account.
    private var missing: Set<UserID> = []
    /// The lost accounts that have left traces, each with its key ID or 0.
    private var retired: [UserID: UInt64] = [:]

    private var map: PartitionMap { source.directory.map }

    /// Plans the next part of the reconciliation for the recovery with the given number.
    package init(recovery: UInt64, _ source: Source) throws {
        (self.recovery, self.source) = (recovery, source)
        for id in map.all { tails[id] = try source.reader(id).reconciliation().lostTail }
        let (closed, open) = (tails.keys.sorted(), map.all.filter { tails[$0] == nil })
        if try !closed.isEmpty && source.reader(.control).reconciliation().completed < recovery {
            // A lost membership can be repaired only after it has reached its account.
            for id in map.shared {
                for case .membershipForwarded(let message) in try source.undelivered(id, to: open)
                where tails[PartitionID(message.change.roomPartition)] != nil { return }
            }
            // No repair may add an event before the cursors are back at the cut.
            for id in map.all { try rewindPushers(in: source.reader(id)) }
            try rewindDeliveries()
            endStage()
            try repair(closed)
            finish(open)
            finish([.control])
            return
        }
        // An account must no longer refer to a lost position when a new event can take it.
        for id in closed {
            for case .membershipChanged in try source.undelivered(id, to: open) { return }
        }
        finish(closed)
        stages.append([
            (.control, .completeRegionRecovery(CompleteRegionRecovery(number: recovery)))
        ])
    }

    private mutating func add(_ repair: Reconcile.Repair, in partition: PartitionID) {
        steps.append((partition, .reconcile(Reconcile(recovery: recovery, repair))))
    }

    private mutating func endStage() {
        if !steps.isEmpty { stages.append(steps) }
        steps = []
    }

    private mutating func finish(_ partitions: [PartitionID]) {
        for id in partitions { add(.finish, in: id) }
        endStage()
    }

    private mutating func repair(_ closed: [PartitionID]) throws {
        let audited = try AuditedRestrictions(source, tails)
        for id in closed { try signOutAccounts(in: source.reader(id), audited) }
        try findMissingAccounts()
        for room in audited.heldRooms.sorted() where try recoveredRoom(room) != nil {
            add(.placeHold(room), in: map.partition(of: room))
        }
        let hasAccounts = source.directory.partitions.contains { tails[$0] != nil }
        for rows in map.all.map(source.reader) {
            if hasAccounts || tails[rows.partition] != nil { try compareRooms(in: rows) }
            try removeLostReferences(in: rows)
        }
        // A member event that is replaced no longer shows the key of its lost sender.
        let later = steps
        steps = []
        for (user, keyID) in retired.sorted(by: { $0.key < $1.key }) {
            add(.retire(user, keyID: keyID), in: source.directory.partition(of: user))
        }
        endStage()
        try repeatForwardedExclusions(to: closed)
        endStage()
        steps = later
        endStage()
    }

    // MARK: Cursors

    /// The first position of each closed partition that a new event can reuse.
    private var ends: [DeliveryPosition] {
        tails.sorted { $0.key < $1.key }.map { .init(partition: $0, position: .after($1.cut)) }
    }

    private mutating func rewindPushers(in rows: StateReader) throws {
        let ends = ends
        for user in try rows.usersWithPushers() {
            for end in ends where try !rows.rewindPushers(of: user, to: end).isEmpty {
                add(.rewindPushers(user, to: end), in: rows.partition)
            }
        }
    }

    private mutating func rewindDeliveries() throws {
        for integration in try source.reader(.control).integrations()
        where integration.kind != .incomingWebhook {
            let bot = integration.account
            for end in ends {
                let start = integration.start.first { $0.partition == end.partition }?.position
                let home = source.directory.partition(of: bot)
                add(.rewindDelivery(bot, to: end, start: start ?? .zero), in: home)
            }
        }
    }

    // MARK: Accounts

    private mutating func signOutAccounts(
        in rows: StateReader,
        _ audited: AuditedRestrictions
    ) throws {
        let queues = try ([.control] + map.reserved).map(source.reader).filter {
            try !$0.usersWithPendingLocks { _ in rows }.isEmpty
        }
        for (user, account) in try rows.named(rows.keys.accounts, as: UserID.self) {
            // A lock counts as pending again if its arrival was lost, but its message may be deleted.
            let locks = try queues.reduce(audited.locks[user] ?? []) {
                try $0.union($1.pendingLocks(of: user, in: rows))
            }
            add(.signOut(user, locks: locks), in: rows.partition)
            let isErased = if case .destroyed = source.key(account.keyID) { true } else { false }
            guard !account.isDeactivated, isErased || audited.deactivated.contains(user) else {
                continue
            }
            add(.deactivate(DeactivateAccount(userID: user, erase: isErased)), in: rows.partition)
            departed.insert(user)
        }
    }

    /// Finds the lost accounts. A new user of such a name must not inherit its role or groups.
    private mutating func findMissingAccounts() throws {
        for home in try map.shared.flatMap({ try source.reader($0).accountHomes() })
        where try tails[home.partition] != nil
            && source.reader(home.partition).account(home.userID) == nil
        {
            missing.insert(home.userID)
        }
        guard !missing.isEmpty else { return }
        let control = source.reader(.control)
        // An invitation assigns the home before the account exists.
        let lost = try missing.filter { try control.invitation(of: $0) == nil }
        departed.formUnion(lost)
        let members = try control.userGroups().flatMap { try control.groupMembers($0.id) }
        for user in try lost.intersection(members + control.assignedRoles().keys) {
            retired[user] = 0
        }
    }

    // MARK: Rooms

    private func recoveredRoom(_ id: RoomID) throws -> RoomRow? {
        let partition = map.partition(of: id)
        return tails[partition] == nil ? nil : try source.reader(partition).room(id)
    }

    /// Compares each member event with the member's account, if either has been recovered.
    private mutating func compareRooms(in rows: StateReader) throws {
        var changes: [DeviceListChanged] = []
        for (id, room) in try rows.named(rows.keys.rooms, as: RoomID.self) {
            try rows.scan(rows.keys.currentState(room.number, type: "m.room.member")) {
                key,
                value in
                guard let user = key.last(as: UserID.self), user.serverName == source.server.raw,
                    case let home = source.reader(source.directory.partition(of: user)),
                    tails[rows.partition] != nil || tails[home.partition] != nil
                else { return true }
                let state = try StateRow(Array(value))
                if missing.contains(user), departed.contains(user) || state.event.sender == user,
                    retired[user, default: 0] == 0
                {
                    retired[user] = state.event.sender == user ? state.event.senderKeyID : 0
                }
                if let repair = try repair(of: user, home, in: id, room, rows, state) {
                    add(repair, in: rows.partition)
                }
                // The room may have lost a change, or clients may know a device that is now lost.
                if ["join", "invite"].contains(membershipValue(state.event)) {
                    changes.append(DeviceListChanged(userID: user, roomID: id))
                }
                return true
            }
        }
        for start in stride(from: 0, to: changes.count, by: Reconcile.deviceListsMax) {
            let batch = changes[start...].prefix(Reconcile.deviceListsMax)
            add(.announce(Array(batch)), in: rows.partition)
        }
    }

    /// A leave, ban or deactivation on either side wins. Otherwise the room wins.
    private func repair(
        of user: UserID,
        _ home: StateReader,
        in id: RoomID,
        _ room: RoomRow,
        _ rows: StateReader,
        _ state: StateRow
    ) throws -> Reconcile.Repair? {
        // An earlier plan has sent this event, and its message is in the outbox.
        if let tail = tails[rows.partition], state.position.index > tail.restart { return nil }
        let (current, own) = (membershipValue(state.event), try home.membership(user, id))
        let isSame = own?.eventID == state.event.eventID
        var lost: String?
        if let own, !isSame, try rows.location(of: own.eventID) == nil { lost = own.membership }
        let isIn = current != "leave" && current != "ban"
        let isGone = try departed.contains(user) || home.account(user)?.isDeactivated == true
        let hasLeft = lost.map { Self.hasLeft(current, before: $0) }
        if isIn ? isGone || hasLeft == true : lost != nil {
            let isBan = current == "ban" || lost == "ban"
            return .exclude(user, from: id, isBan: isBan, replacing: state.event.eventID)
        }
        guard lost != nil || tails[home.partition] != nil else { return nil }
        let lacksRedaction = try own?.strippedState.contains {
            try $0.redactedBy == nil && rows.event($0.eventID, in: room)?.event.redactedBy != nil
        }
        return isSame && lacksRedaction != true ? nil : .resendMembership(user, in: id)
    }

    /// Repeats the lost leaves and bans that are still being forwarded to a recovered account. The
    /// account will discard these messages, so they are the only evidence.
    private mutating func repeatForwardedExclusions(to closed: [PartitionID]) throws {
        var latest: [UserID: [RoomID: MembershipChanged]] = [:]
        for id in map.shared {
            for case .membershipForwarded(let message) in try source.undelivered(id, to: closed) {
                latest[message.change.userID, default: [:]][message.change.roomID] = message.change
            }
        }
        let changes = latest.values.flatMap(\.values)
        for change in changes.sorted(by: { ($0.userID, $0.roomID) < ($1.userID, $1.roomID) }) {
            let (user, id, isBan) = (change.userID, change.roomID, change.membership == "ban")
            let rows = source.reader(map.partition(of: id))
            let own = try source.reader(source.directory.partition(of: user)).membership(user, id)
            guard own?.position.raw ?? 0 < change.position, let room = try recoveredRoom(id),
                try rows.location(of: change.eventID) == nil
            else { continue }
            let state = try rows.state("m.room.member", ByteString(user), in: room)
            let current = state.map { membershipValue($0.event) } ?? "leave"
            guard current != "ban", isBan || current != "leave",
                Self.hasLeft(current, before: change.membership)
            else { continue }
            let replaced = state?.event.eventID
            add(.exclude(user, from: id, isBan: isBan, replacing: replaced), in: rows.partition)
        }
    }

    /// Returns whether a lost membership shows that the user has left the room. A member can be
    /// invited or knock only after leaving.
    private static func hasLeft(_ surviving: String, before lost: String) -> Bool {
        lost == "leave" || lost == "ban" || surviving == "join" && lost != "join"
    }

    /// Repairs the memberships and aliases of which their rooms have no record.
    private mutating func removeLostReferences(in rows: StateReader) throws {
        try rows.scan(RowPrefix<MembershipRow>(rows.keys.key(.membership))) { key, value in
            guard let user = key.text(as: UserID.self), let id = key.last(as: RoomID.self),
                case let partition = map.partition(of: id), tails[partition] != nil
            else { return true }
            guard let room = try recoveredRoom(id) else {
                add(.leaveLostRoom(user, id), in: rows.partition)
                return true
            }
            if try source.reader(partition).state("m.room.member", ByteString(user), in: room)
                == nil
            {
                let isBan = try MembershipRow(Array(value)).membership == "ban"
                add(.exclude(user, from: id, isBan: isBan, replacing: nil), in: partition)
            }
            return true
        }
        for (alias, row) in try rows.named(rows.keys.aliases, as: RoomAlias.self)
        where try row.isConfirmed && tails[map.partition(of: row.roomID)] != nil
            && recoveredRoom(row.roomID) == nil
        {
            add(.removeAlias(alias, of: row.roomID), in: rows.partition)
        }
    }
}
