import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Sync

extension SlidingFetch {
    /// Which rooms are wanted, and how.
    struct Choice {
        struct Wish {
            var manner: SlidingManner
            /// One bit for each list that holds the room.
            var lists: UInt64
            var isSubscribed: Bool
        }

        /// How each room is wanted, where all are alike.
        var common: Wish?
        /// Else by standing.
        var wishes: [Wish?] = []
        var counts: [(name: ByteString, count: Int)] = []

        subscript(_ standing: Int) -> Wish? { common ?? wishes[standing] }
    }

    /// The same for a client that knows all its rooms, and wants them all as they were told: nothing needs to be known
    /// of those where nothing happened. Nil where they have to be gone through one by one.
    func chooseAll(_ plan: SyncPlan) -> Choice? {
        guard let known, let way = known.rooms.others, known.rooms.areAlike,
            wishes.subscriptions.isEmpty, !wishes.lists.isEmpty,
            wishes.lists.allSatisfy({ $0.filter == RoomListFilter() }),
            let count = countKnown(since: known.stream, plan),
            wishes.lists.allSatisfy({
                $0.ranges.contains { $0.lowerBound == 0 && $0.upperBound >= count - 1 }
            })
        else { return nil }
        let detail = SlidingWishes.Detail(unionOf: wishes.lists.map(\.detail))
        let manner = view.service.opened.manners.manner(for: detail)
        guard manner.way == way else { return nil }
        let lists = wishes.lists.indices.reduce(UInt64(0)) { $0 | 1 << UInt64($1) }
        return Choice(
            common: Choice.Wish(manner: manner, lists: lists, isSubscribed: false),
            counts: wishes.lists.map { ($0.name, count) }
        )
    }

    /// How many rooms the user has; nil where the client is yet to hear of one that they are in, were asked into, or
    /// left.
    private func countKnown(since: StreamToken, _ plan: SyncPlan) -> Int? {
        let rooms = base.account.rooms.value
        // Both are in the order of partitions.
        var next = 0
        var count = 0
        for home in rooms.homes {
            while next < since.positions.count, since.positions[next].partition < home.partition {
                next += 1
            }
            let isThere =
                next < since.positions.count && since.positions[next].partition == home.partition
            let told = isThere ? since.positions[next].roomsUntil ?? since.account : .zero
            if home.isJoined(until: plan.accountUntil), home.entered <= told {
                count += home.rooms.count
                continue
            }
            for standing in rooms.all[home.rooms] {
                switch standing.membership(since: since, until: plan.accountUntil) {
                case .join where isThere && standing.entered <= told: count += 1
                case .leave where standing.index <= since.account,
                    .ban where standing.index <= since.account,
                    nil where standing.index <= since.account:
                    continue
                default: return nil
                }
            }
        }
        return count
    }

    func choose(among present: [Present], holding held: Set<PartitionID>) throws -> Choice {
        var choice = Choice(wishes: Array(repeating: nil, count: base.account.standings.count))
        guard !wishes.lists.isEmpty || !wishes.subscriptions.isEmpty else { return choice }
        // For each room, one bit per list that contains it.
        var listMasks = [UInt64](repeating: 0, count: choice.wishes.count)
        let cards = RoomCards.Look(
            view,
            base.listening,
            user: user,
            base.account.standings,
            held: held
        )
        var order: [Present]?
        for (number, list) in wishes.lists.enumerated() {
            var rooms =
                list.filter == RoomListFilter()
                ? present : try present.filter { try permits($0, list.filter, cards) }
            choice.counts.append((list.name, rooms.count))
            // Who wants them all need not know which was busy last.
            if !list.ranges.contains(where: {
                $0.lowerBound == 0 && $0.upperBound >= rooms.count - 1
            }) {
                let sorted = try order ?? sorted(present, cards)
                order = sorted
                if rooms.count < present.count {
                    let chosen = Set(rooms.map(\.standing))
                    rooms = sorted.filter { chosen.contains($0.standing) }
                } else {
                    rooms = sorted
                }
            }
            for (place, room) in rooms.enumerated() where list.holds(place) {
                listMasks[room.standing] |= 1 << UInt64(number)
            }
        }
        let manners = view.service.opened.manners
        var merger = ListMerger(wishes.lists, manners)
        let subscriptions = Dictionary(grouping: wishes.subscriptions, by: \.roomID)
        for room in present {
            let mask = listMasks[room.standing]
            var manner = mask == 0 ? nil : merger.manner(ofLists: mask)
            let subscribed = subscriptions[base.account.standings[room.standing].roomID]
            if let subscribed {
                let details = subscribed.map(\.detail) + (manner.map { [$0.detail] } ?? [])
                manner = manners.manner(for: SlidingWishes.Detail(unionOf: details))
            }
            choice.wishes[room.standing] = manner.map {
                Choice.Wish(manner: $0, lists: mask, isSubscribed: subscribed != nil)
            }
        }
        try drop(&choice, among: present, order, cards)
        return choice
    }

    /// Busy ones first, and before them those that came since: clients ask for as many as they know of, and would
    /// not see a quiet room that somebody has just joined.
    private func sorted(_ present: [Present], _ cards: RoomCards.Look) throws -> [Present] {
        let standings = base.account.standings
        let times = try present.map { (room: $0, time: try cards.bumpedAt($0.standing)) }
        return times.sorted {
            if $0.room.isNew != $1.room.isNew { return $0.room.isNew }
            return $0.time == $1.time
                ? standings[$0.room.standing].roomID < standings[$1.room.standing].roomID
                : $0.time > $1.time
        }.map(\.room)
    }

    private func permits(
        _ room: Present,
        _ filter: RoomListFilter,
        _ cards: RoomCards.Look
    ) throws -> Bool {
        let standing = base.account.standings[room.standing]
        if let isInvite = filter.isInvite, isInvite == room.isJoined { return false }
        if let isDirect = filter.isDirect, try direct.holds(standing.roomID) != isDirect {
            return false
        }
        guard filter.asksRooms else { return true }
        let nature = try cards.nature(room.standing)
        if let isEncrypted = filter.isEncrypted, nature.isEncrypted != isEncrypted { return false }
        return filter.permits(type: nature.type)
    }

    /// A position names so many rooms. Of more than twice as many, some are told only once all but that many are
    /// wanted: else they would be told again and again.
    private func drop(
        _ choice: inout Choice,
        among present: [Present],
        _ order: [Present]?,
        _ cards: RoomCards.Look
    ) throws {
        guard present.count > 2 * ToldRooms.namedMax else { return }
        let wanted = choice.wishes.reduce(0) { $0 + ($1 == nil ? 0 : 1) }
        guard wanted > ToldRooms.namedMax, present.count - wanted > ToldRooms.namedMax else {
            return
        }
        var left = ToldRooms.namedMax
        for room in try order ?? sorted(present, cards) where choice.wishes[room.standing] != nil {
            if left > 0 { left -= 1 } else { choice.wishes[room.standing] = nil }
        }
    }
}

/// A cache for one request that merges the details of each combination of lists only once.
private struct ListMerger {
    private let details: [SlidingWishes.Detail]
    private let manners: SlidingManners
    /// For each list, the index of the first list with the same `required_state`. The size limit of
    /// a request counts equal states once, so a merge must also read them only once.
    private let firstWithState: [Int]
    private var merged: [UInt64: SlidingManner] = [:]

    init(_ lists: [SlidingWishes.List], _ manners: SlidingManners) {
        details = lists.map(\.detail)
        self.manners = manners
        let states = lists.map(\.detail.required)
        let indexes = Dictionary(zip(states, states.indices)) { first, _ in first }
        firstWithState = states.indices.map { indexes[states[$0]] ?? $0 }
    }

    /// - Parameter mask: One bit per list.
    mutating func manner(ofLists mask: UInt64) -> SlidingManner {
        if let known = merged[mask] { return known }
        let lists = details.indices.filter { mask & (1 << UInt64($0)) != 0 }
        let states = Set(lists.map { firstWithState[$0] }).map { details[$0].required }
        let detail = SlidingWishes.Detail(
            required: RequiredState(unionOf: states),
            timelineLimit: lists.map { details[$0].timelineLimit }.max() ?? 0
        )
        let manner = manners.manner(for: detail)
        merged[mask] = manner
        return manner
    }
}
