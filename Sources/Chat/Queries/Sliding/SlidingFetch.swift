import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Sync

/// A builder of sliding sync responses (MSC4186). It uses the same plan and sections as `/sync` and
/// adds the selection of rooms. The client's position token contains the connection state. A node
/// keeps the last selection only as a cache.
struct SlidingFetch {
    let base: SyncFetch
    let parameters: SlidingSyncParameters
    /// The client's position, or nil if the client is starting or must restart.
    let known: SlidingPosition?
    let direct: DirectRooms
    let groups: RoomGroups
    let scopes: SentScopes

    init(_ base: SyncFetch, _ parameters: SlidingSyncParameters) {
        self.base = base
        self.parameters = parameters
        known = base.sync.sincePosition?.sliding
        direct = DirectRooms(base.user, base.view)
        groups = RoomGroups(base)
        scopes = SentScopes(parameters)
    }

    var view: ReadView { base.view }
    var user: UserID { base.user }
    private var service: ReadService { base.view.service }
    private var memberships: [RoomMembership] { base.account.memberships }

    /// The response under construction.
    struct Draft {
        let deferred: Set<PartitionID>
        let plan: SyncPlan
        /// The activity of each room, by membership index.
        let activities: [FeedActivity]
        let selection: RoomSelection
        var items: SyncFetch.AccountItems
        var body: SlidingBody
        var receipts: [(roomID: RoomID, event: [UInt8])] = []
        /// The rooms that this response sends in full.
        var initial: [RoomID] = []
        /// The membership indexes of the rooms whose updates cannot affect `device_lists`.
        var messageOnlyRooms: Set<Int> = []
    }

    func compose(deferring deferred: Set<PartitionID>) throws -> SyncFetch.SyncResponse {
        let typing = base.typingUpdates(deferring: deferred)
        let activities = base.known()
        let plan = try base.plan(deferring: deferred, typing, activities)
        let (selection, examined) = try select(plan, deferring: deferred)
        let isFirst = known == nil
        var draft = Draft(
            deferred: deferred,
            plan: plan,
            activities: activities,
            selection: selection,
            items: parameters.accountData == nil ? .init() : try base.accountData(plan),
            body: SlidingBody(
                now: service.now(),
                lists: selection.counts,
                reserving: isFirst ? 65_536 : 2_048
            )
        )
        let rooms =
            switch examined {
            case .none: try addUpdates(&draft)
            case .changed(let candidates), .all(let candidates): try addRooms(candidates, &draft)
            }
        let extensions = try extensions(&draft, rooms, typing)
        var next = SlidingPosition(
            stream: base.nextToken(plan),
            rooms: rooms,
            user: user,
            device: base.sync.requester.deviceID
        )
        next.scopes = scopes
        var settled: SettledSelection?
        // The next pass deletes the delivered to-device messages, and more may be pending.
        var isAll = extensions.toDevice?.messages.isEmpty != false
        switch examined {
        case .none: break
        case .changed: settled = SettledSelection(selection, base.account)
        case .all(let candidates) where isSettled(candidates, draft, rooms):
            settled = SettledSelection(selection, base.account)
        case .all(let candidates): isAll = isAll && hasSentAll(candidates, selection, rooms)
        }
        let request = base.sync.sliding.flatMap { isAll && $0.isCacheable ? $0 : nil }
        let position = next.text(after: known, base.sync.since)
        return SyncFetch.SyncResponse(
            isEmpty: draft.body.isEmpty && extensions.isEmpty,
            body: draft.body.finish(position: position, extensions),
            next: position,
            position: SincePosition(next, selection: settled),
            idle: request.map { .sliding($0, lists: selection.counts, extensions.idle) }
        )
    }

    /// The rooms that a pass examines individually.
    private enum ExaminedRooms {
        /// The client has and wants all rooms in the same way.
        case none
        /// The selection of the previous pass still applies.
        case changed([CandidateRoom])
        case all([CandidateRoom])
    }

    private func select(
        _ plan: SyncPlan,
        deferring deferred: Set<PartitionID>
    ) throws -> (RoomSelection, ExaminedRooms) {
        if let all = chooseAll(plan) { return (all, .none) }
        let kept = deferred.isEmpty ? try keptSelection(plan) : nil
        if let kept, let changed = kept.changed { return (kept.selection, .changed(changed)) }
        try view.eventLoopBudget?.spend(memberships.count * EventLoopBudget.workPerListedRoom)
        service.counters.countSelection()
        let candidates = candidates(plan)
        let ranking = kept?.selection.ranking ?? []
        return (try choose(among: candidates, ranking, deferring: deferred), .all(candidates))
    }

    /// Returns whether the client's new position records every selected room as sent.
    private func hasSentAll(
        _ candidates: [CandidateRoom],
        _ selection: RoomSelection,
        _ sent: SentRooms
    ) -> Bool {
        if sent.isUniform, sent.others != nil { return true }
        return candidates.allSatisfy {
            selection[$0.entry] == nil || sent[memberships[$0.entry].roomID] != nil
        }
    }

    /// A room that the user has joined, is invited to, has knocked on or was removed from, as of
    /// this response.
    struct CandidateRoom {
        /// The index into the account's memberships.
        let entry: Int
        let isJoined: Bool
        /// The configuration with which the room was sent according to the client's position, or
        /// nil if it was not sent.
        let before: SentRooms.SentConfiguration?
        /// The same as `before`, but nil if that refers to an earlier membership of the user.
        let sent: SentRooms.SentConfiguration?
        /// Whether the room was added after the client's position.
        let isNew: Bool
    }

    private func candidates(_ plan: SyncPlan) -> [CandidateRoom] {
        let rooms = base.account.rooms.value
        let since = known?.stream
        var candidates: [CandidateRoom] = []
        candidates.reserveCapacity(rooms.all.count)
        for home in rooms.partitions {
            let areIn = home.isJoined(until: plan.accountUntil)
            // The index in the account's partition up to which the client knows its rooms in this
            // partition.
            let sent = since.flatMap {
                $0[home.partition] == nil ? nil : $0.roomsUntil(home.partition)
            }
            for number in home.rooms {
                var isJoined = areIn
                if !areIn {
                    let entry = rooms.all[number]
                    switch entry.membership(since: since, until: plan.accountUntil) {
                    case .join: isJoined = true
                    case .invite, .knock: isJoined = false
                    case .leave, .ban:
                        guard entry.wasRemoved else { continue }
                    case nil: continue
                    }
                }
                let isKnown = since.map {
                    isJoined
                        ? sent.map { rooms.all[number].entered <= $0 } ?? false
                        : rooms.all[number].index <= $0.account
                }
                // Most clients have received all rooms with the same configuration.
                let before = known.flatMap {
                    $0.rooms.isUniform ? $0.rooms.others : $0.rooms[rooms.all[number].roomID]
                }
                candidates.append(
                    CandidateRoom(
                        entry: number,
                        isJoined: isJoined,
                        before: before,
                        sent: isKnown == true ? before : nil,
                        isNew: isKnown == false
                    )
                )
            }
        }
        return candidates
    }
}
