import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Sync

/// Selects and sorts the rooms of a sliding sync request, and merges their list configurations.
extension SlidingFetch {
    /// The rooms that a request selects, and the configuration for each.
    struct RoomSelection {
        struct SelectedRoom {
            var configuration: RoomSyncConfiguration
            /// One bit for each list that contains the room.
            var lists: UInt64
            var isSubscribed: Bool
        }

        struct RankedRoom {
            /// The index into the account's memberships.
            let entry: Int
            var activeAt: WallTime
        }

        /// The selection for every room, if all are the same.
        var common: SelectedRoom?
        /// Otherwise, the selection for each room, by membership index.
        var selected: [SelectedRoom?] = []
        var counts: [(name: ByteString, count: Int)] = []
        /// One bit for each list whose ranges omit some of its rooms.
        var windows: UInt64 = 0
        /// All rooms in the order of their last sorting, or none if no list needs an order.
        var ranking: [RankedRoom] = []

        subscript(_ entry: Int) -> SelectedRoom? { common ?? selected[entry] }
    }

    /// A fast path for a client that has all of its rooms and requests all of them with an
    /// unchanged configuration. Inactive rooms then need no work. Returns nil if the rooms must be
    /// examined individually.
    func chooseAll(_ plan: SyncPlan) -> RoomSelection? {
        guard let known, let digest = known.rooms.others, known.rooms.isUniform,
            parameters.subscriptions.isEmpty, !parameters.lists.isEmpty,
            parameters.lists.allSatisfy({ $0.filter == RoomListFilter() }),
            let count = countKnown(since: known.stream, plan),
            parameters.lists.allSatisfy({
                $0.ranges.contains { $0.lowerBound == 0 && $0.upperBound >= count - 1 }
            })
        else { return nil }
        let detail = SlidingSyncParameters.Detail(unionOf: parameters.lists.map(\.detail))
        let configuration = view.service.caches.roomConfigurations.configuration(for: detail)
        guard configuration.digest == digest else { return nil }
        let lists = parameters.lists.indices.reduce(UInt64(0)) { $0 | 1 << UInt64($1) }
        return RoomSelection(
            common: RoomSelection.SelectedRoom(
                configuration: configuration,
                lists: lists,
                isSubscribed: false
            ),
            counts: parameters.lists.map { ($0.name, count) }
        )
    }

    /// Returns the number of the user's rooms, or nil if a join, invitation or leave has not been
    /// sent to the client yet.
    private func countKnown(since: StreamToken, _ plan: SyncPlan) -> Int? {
        let rooms = base.account.rooms.value
        // Both arrays are sorted by partition.
        var next = 0
        var count = 0
        for home in rooms.partitions {
            while next < since.positions.count, since.positions[next].partition < home.partition {
                next += 1
            }
            let isThere =
                next < since.positions.count && since.positions[next].partition == home.partition
            let knownUntil = isThere ? since.positions[next].roomsUntil ?? since.account : .zero
            if home.isJoined(until: plan.accountUntil), home.entered <= knownUntil {
                count += home.rooms.count
                continue
            }
            for entry in rooms.all[home.rooms] {
                switch entry.membership(since: since, until: plan.accountUntil) {
                case .join where isThere && entry.entered <= knownUntil: count += 1
                case .leave where entry.index <= since.account,
                    .ban where entry.index <= since.account,
                    nil where entry.index <= since.account:
                    if entry.wasRemoved { count += 1 }
                default: return nil
                }
            }
        }
        return count
    }

    /// - Parameter ranking: The candidates with their current times, or none if those are unknown.
    func choose(
        among candidates: [CandidateRoom],
        _ ranking: [RoomSelection.RankedRoom],
        deferring deferred: Set<PartitionID>
    ) throws -> RoomSelection {
        let preferences = base.account.preferences
        let showsAll = preferences.ignored.isEmpty && !preferences.blocksInvitations
        let present = showsAll ? candidates : candidates.filter { !isIgnored($0) }
        var selection = RoomSelection(
            selected: Array(repeating: nil, count: base.account.memberships.count),
            ranking: ranking
        )
        guard !parameters.lists.isEmpty || !parameters.subscriptions.isEmpty else {
            return selection
        }
        // For each room, one bit per list that contains it.
        var listMasks = [UInt64](repeating: 0, count: selection.selected.count)
        let sortKeys = RoomSortKeyCache.SortKeyLookup(
            view,
            base.listening,
            user: user,
            base.account.memberships,
            deferred: deferred
        )
        var order: [CandidateRoom]?
        for (number, list) in parameters.lists.enumerated() {
            var rooms =
                list.filter == RoomListFilter()
                ? present : try present.filter { try permits($0, list.filter, sortKeys) }
            if let spaces = list.filter.spaces {
                let children = try groups.rooms(in: spaces, deferring: deferred)
                rooms.removeAll { !children.contains(base.account.memberships[$0.entry].roomID) }
            }
            selection.counts.append((list.name, rooms.count))
            // A list that covers all rooms does not need to be sorted.
            if !list.ranges.contains(where: {
                $0.lowerBound == 0 && $0.upperBound >= rooms.count - 1
            }) {
                let sorted = try order ?? sorted(present, &selection.ranking, sortKeys)
                selection.windows |= 1 << UInt64(number)
                order = sorted
                if rooms.count < present.count {
                    let chosen = Set(rooms.map(\.entry))
                    rooms = sorted.filter { chosen.contains($0.entry) }
                } else {
                    rooms = sorted
                }
            }
            for (rank, room) in rooms.enumerated() where list.includes(rank) {
                listMasks[room.entry] |= 1 << UInt64(number)
            }
        }
        let configurations = view.service.caches.roomConfigurations
        var merger = ListMerger(parameters.lists, configurations)
        let subscriptions = Dictionary(grouping: parameters.subscriptions, by: \.roomID)
        for room in present {
            let mask = listMasks[room.entry]
            var configuration = mask == 0 ? nil : merger.configuration(ofLists: mask)
            let subscribed = subscriptions[base.account.memberships[room.entry].roomID]
            if let subscribed {
                let details = subscribed.map(\.detail) + (configuration.map { [$0.detail] } ?? [])
                configuration = merger.configuration(merging: details)
            }
            selection.selected[room.entry] = configuration.map {
                RoomSelection.SelectedRoom(
                    configuration: $0,
                    lists: mask,
                    isSubscribed: subscribed != nil
                )
            }
        }
        try drop(&selection, among: present, order, sortKeys)
        return selection
    }

    /// Returns whether the room is an invitation that the user blocks or ignores.
    private func isIgnored(_ room: CandidateRoom) -> Bool {
        let entry = base.account.memberships[room.entry]
        guard !room.isJoined, entry.membership == .invite, let sender = entry.sender else {
            return false
        }
        return base.account.preferences.hidesInvitation(from: sender)
    }

    /// Sorts by recent activity, with newly added rooms first. Clients request only as many rooms
    /// as they know of, and would otherwise miss an inactive room that the user has just joined.
    private func sorted(
        _ present: [CandidateRoom],
        _ ranking: inout [RoomSelection.RankedRoom],
        _ sortKeys: RoomSortKeyCache.SortKeyLookup
    ) throws -> [CandidateRoom] {
        if ranking.isEmpty {
            ranking = try present.map {
                .init(entry: $0.entry, activeAt: try sortKeys.activeAt($0.entry))
            }
        }
        let roomIDs = base.account.rooms.value.roomIDs
        // An earlier ranking is almost in order, so this takes linear time.
        ranking.sort {
            $0.activeAt == $1.activeAt
                ? roomIDs[$0.entry] < roomIDs[$1.entry] : $0.activeAt > $1.activeAt
        }
        var byEntry = [CandidateRoom?](repeating: nil, count: roomIDs.count)
        for room in present { byEntry[room.entry] = room }
        let rooms = ranking.compactMap { byEntry[$0.entry] }
        return rooms.filter(\.isNew) + rooms.filter { !$0.isNew }
    }

    private func permits(
        _ room: CandidateRoom,
        _ filter: RoomListFilter,
        _ sortKeys: RoomSortKeyCache.SortKeyLookup
    ) throws -> Bool {
        let entry = base.account.memberships[room.entry]
        let isInvited = !room.isJoined && entry.membership == .invite
        if let isInvite = filter.isInvite, isInvite != isInvited { return false }
        if filter.tags != nil || !filter.notTags.isEmpty,
            try !filter.permits(tags: groups.tags(of: entry.roomID))
        {
            return false
        }
        if let isDirect = filter.isDirect, try direct.contains(entry.roomID) != isDirect {
            return false
        }
        guard filter.needsRoomState else { return true }
        let attributes = try sortKeys.attributes(room.entry)
        if let isEncrypted = filter.isEncrypted, attributes.isEncrypted != isEncrypted {
            return false
        }
        return filter.permits(type: attributes.type)
    }

    /// Reduces the selection to what a position token can represent.
    ///
    /// A token names at most `exceptionsMax` rooms, either the selected ones or the others. If both
    /// groups are larger, the excess rooms are dropped, because they would otherwise be sent
    /// repeatedly.
    private func drop(
        _ selection: inout RoomSelection,
        among present: [CandidateRoom],
        _ order: [CandidateRoom]?,
        _ sortKeys: RoomSortKeyCache.SortKeyLookup
    ) throws {
        guard present.count > 2 * SentRooms.exceptionsMax else { return }
        let wanted = selection.selected.reduce(0) { $0 + ($1 == nil ? 0 : 1) }
        guard wanted > SentRooms.exceptionsMax, present.count - wanted > SentRooms.exceptionsMax
        else {
            return
        }
        var left = SentRooms.exceptionsMax
        let order = try order ?? sorted(present, &selection.ranking, sortKeys)
        for room in order where selection.selected[room.entry] != nil {
            if left > 0 { left -= 1 } else { selection.selected[room.entry] = nil }
        }
    }
}

/// A cache for one request that merges the details of each combination of lists only once.
private struct ListMerger {
    private let details: [SlidingSyncParameters.Detail]
    private let configurations: RoomSyncConfigurationCache
    /// For each list, the index of the first list with the same `required_state`. The size limit of
    /// a request counts equal states once, so a merge must also read them only once.
    private let firstWithState: [Int]
    private var merged: [UInt64: RoomSyncConfiguration] = [:]
    private var last: (details: [SlidingSyncParameters.Detail], result: RoomSyncConfiguration)?

    init(_ lists: [SlidingSyncParameters.List], _ configurations: RoomSyncConfigurationCache) {
        details = lists.map(\.detail)
        self.configurations = configurations
        let states = lists.map(\.detail.required)
        let indexes = Dictionary(zip(states, states.indices)) { first, _ in first }
        firstWithState = states.indices.map { indexes[states[$0]] ?? $0 }
    }

    /// Merges the details of a subscribed room. Clients subscribe to many rooms with equal details.
    mutating func configuration(
        merging details: [SlidingSyncParameters.Detail]
    ) -> RoomSyncConfiguration {
        if let last, last.details == details { return last.result }
        let result = configurations.configuration(for: .init(unionOf: details))
        last = (details, result)
        return result
    }

    /// - Parameter mask: One bit per list.
    mutating func configuration(ofLists mask: UInt64) -> RoomSyncConfiguration {
        if let known = merged[mask] { return known }
        let lists = details.indices.filter { mask & (1 << UInt64($0)) != 0 }
        let states = Set(lists.map { firstWithState[$0] }).map { details[$0].required }
        let detail = SlidingSyncParameters.Detail(
            required: RequiredState(unionOf: states),
            timelineLimit: lists.map { details[$0].timelineLimit }.max() ?? 0
        )
        let configuration = configurations.configuration(for: detail)
        merged[mask] = configuration
        return configuration
    }
}
