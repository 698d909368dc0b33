import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Sync

/// Composes a sliding sync from the same plan and the same sections as any other: what is new is which rooms are
/// told. Nothing is remembered of a connection but by its client.
struct SlidingFetch {
    let base: SyncFetch
    let wishes: SlidingWishes
    /// Nil for who begins, and for who has to begin anew.
    let known: SlidingPosition?
    let direct: DirectRooms

    init(_ base: SyncFetch, _ wishes: SlidingWishes, _ known: SlidingPosition?) {
        self.base = base
        self.wishes = wishes
        self.known = known
        direct = DirectRooms(base.user, base.view)
    }

    var view: ReadView { base.view }
    var user: UserID { base.user }
    private var service: ReadService { base.view.service }
    private var standings: [RoomStanding] { base.account.standings }

    /// What is told while one answer is made.
    struct Draft {
        let held: Set<PartitionID>
        let plan: SyncPlan
        /// By standing.
        let activities: [FeedActivity]
        let choice: Choice
        var items: SyncFetch.AccountItems
        var body: SlidingBody
        var receipts: [(roomID: RoomID, event: [UInt8])] = []
        /// Rooms that the client learns of by this answer.
        var initial: [RoomID] = []
    }

    func compose(holding held: Set<PartitionID>) throws -> SyncFetch.Answer {
        if let known, known.stream.account > base.applied(base.sync.account) {
            // Which rooms the client is in, it knows better. Nothing is told, nothing taken back.
            return answer(known.text, SlidingBody(now: .zero, lists: []), SlidingExtensions())
        }
        let typing = service.feed.typingNews(
            base.listening.subscription,
            known: known?.stream.typing.typists ?? [],
            roomsMax: TypingMark.roomsMax,
            now: service.now()
        )
        let activities = base.known()
        let plan = base.plan(holding: held, typing, activities)
        let all = chooseAll(plan)
        let present = all == nil ? present(plan) : []
        let choice = try all ?? choose(among: present, holding: held)
        let isFirst = known == nil
        var draft = Draft(
            held: held,
            plan: plan,
            activities: activities,
            choice: choice,
            items: wishes.accountData == nil ? .init() : try base.accountData(plan),
            body: SlidingBody(
                now: service.now(),
                lists: choice.counts,
                reserving: isFirst ? 65_536 : 2_048
            )
        )
        let rooms = try all == nil ? tellRooms(present, &draft) : tellNews(&draft)
        let extensions = try extensions(&draft, rooms, typing)
        let next = SlidingPosition(
            stream: plan.next,
            rooms: rooms,
            user: user,
            device: base.sync.requester.deviceID
        )
        // Messages are removed by the next look, and there may be more of them.
        let isAll =
            extensions.toDevice?.messages.isEmpty != false && hasToldAll(present, choice, rooms)
        let request = base.sync.sliding.flatMap { isAll && $0.isUsual ? $0 : nil }
        let idle = request.map { ($0, choice.counts, extensions.idle) }
        return answer(
            next.text,
            draft.body,
            extensions,
            idle: idle.map { .sliding($0, lists: $1, $2) }
        )
    }

    /// Every room that is wanted was told, and its client's place says so.
    private func hasToldAll(_ present: [Present], _ choice: Choice, _ told: ToldRooms) -> Bool {
        if told.areAlike, told.others != nil { return true }
        return present.allSatisfy {
            choice[$0.standing] == nil || told[standings[$0.standing].roomID] != nil
        }
    }

    private func answer(
        _ position: String,
        _ body: SlidingBody,
        _ extensions: SlidingExtensions,
        idle: SyncRest.Idle? = nil
    ) -> SyncFetch.Answer {
        SyncFetch.Answer(
            isEmpty: body.isEmpty && extensions.isEmpty,
            body: body.finish(position: position, extensions),
            next: position,
            idle: idle
        )
    }

    /// Rooms there cannot be told right now: theirs are told as before.
    func isHeld(_ partition: PartitionID, _ held: Set<PartitionID>) -> Bool {
        held.contains(partition) || base.isAhead(in: partition)
    }

    /// A room that the user has, as far as this answer goes.
    struct Present {
        /// Index into the account's standings.
        let standing: Int
        let isJoined: Bool
        /// How its client's position says that it was told of it; nil for not at all.
        let before: ToldRooms.Way?
        /// The same, but nil where it is another stay than the user's present one.
        let told: ToldRooms.Way?
        /// It came since the client's position.
        let isNew: Bool
    }

    private func present(_ plan: SyncPlan) -> [Present] {
        let rooms = base.account.rooms.value
        let since = known?.stream
        var present: [Present] = []
        present.reserveCapacity(rooms.all.count)
        for home in rooms.homes {
            let areIn = home.isJoined(until: plan.accountUntil)
            // Up to where in the account's records the client knows of rooms here.
            let told = since.flatMap {
                $0[home.partition] == nil ? nil : $0.roomsUntil(home.partition)
            }
            for number in home.rooms {
                var isJoined = areIn
                if !areIn {
                    let standing = rooms.all[number]
                    switch standing.membership(since: since, until: plan.accountUntil) {
                    case .join: isJoined = true
                    case .invite, .knock: isJoined = false
                    case .leave, .ban, nil: continue
                    }
                }
                let isKnown = since.map {
                    isJoined
                        ? told.map { rooms.all[number].entered <= $0 } ?? false
                        : rooms.all[number].index <= $0.account
                }
                // Most clients know all rooms alike.
                let before = known.flatMap {
                    $0.rooms.areAlike ? $0.rooms.others : $0.rooms[rooms.all[number].roomID]
                }
                present.append(
                    Present(
                        standing: number,
                        isJoined: isJoined,
                        before: before,
                        told: isKnown == true ? before : nil,
                        isNew: isKnown == false
                    )
                )
            }
        }
        return present
    }
}
