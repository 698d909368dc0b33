import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Sync

/// Carries the selection of rooms from one response to the next, so that a pass examines only the
/// rooms that have changed.
extension SlidingFetch {
    /// A selection whose rooms the client has received completely. It belongs to one position and one
    /// request body, and the plan from that position names every room that has changed since.
    struct SettledSelection: Sendable {
        /// A summary of the memberships and the ignore list, which changes whenever they do.
        fileprivate struct AccountVersion: Equatable {
            let readAt: LogIndex
            let newest: LogIndex
            let count: Int
            let preferences: LogIndex

            init(_ account: AccountCache.Account) {
                readAt = account.rooms.index
                newest = account.rooms.value.newest
                count = account.memberships.count
                preferences = account.preferences.version
            }
        }

        fileprivate let selection: RoomSelection
        fileprivate let version: AccountVersion

        init(_ selection: RoomSelection, _ account: AccountCache.Account) {
            self.selection = selection
            version = AccountVersion(account)
        }

        /// The approximate memory size in bytes.
        var cost: Int { 24 * selection.selected.count + 16 * selection.ranking.count }
    }

    /// Returns whether the next pass would select the same rooms and send nothing if no room changed.
    ///
    /// - Parameter sent: The rooms that the client has after this response.
    func isSettled(_ candidates: [CandidateRoom], _ draft: Draft, _ sent: SentRooms) -> Bool {
        let rooms = base.account.rooms.value
        // With more rooms, the order can also decide which ones the position has space for.
        guard draft.deferred.isEmpty, rooms.newest <= draft.plan.accountUntil,
            candidates.count <= 2 * SentRooms.exceptionsMax
        else { return false }
        let needsState = parameters.lists.contains { $0.filter.needsRoomState }
        let configurations = view.service.caches.roomConfigurations
        return candidates.allSatisfy { room in
            // A new room comes first only once, and no plan reports the state of a room that is not
            // joined.
            guard !room.isNew, room.isJoined || !needsState else { return false }
            guard let wanted = draft.selection[room.entry]?.configuration else { return true }
            return sent[rooms.roomIDs[room.entry]].map { configurations.covers($0, wanted) } == true
        }
    }

    /// Returns the selection of the client's position with the current times of its ranking, or nil
    /// if it is unknown or obsolete.
    ///
    /// - Returns: Also the changed rooms, unless they may alter the selection or the rooms that the
    ///   position records.
    func keptSelection(
        _ plan: SyncPlan
    ) throws -> (selection: RoomSelection, changed: [CandidateRoom]?)? {
        guard let known, let settled = base.sync.sincePosition?.selection,
            settled.version == .init(base.account), settled.version.newest <= plan.accountUntil
        else { return nil }
        var selection = settled.selection
        var isSame =
            plan.accountIsQuiet || !parameters.lists.contains { $0.filter.needsAccountData }
        let needsState = parameters.lists.contains { $0.filter.needsRoomState }
        var changed: [CandidateRoom] = []
        for room in plan.rooms {
            let (number, entry) = (
                room.roomMembership, base.account.memberships[room.roomMembership]
            )
            guard case .join(let since?, let until) = room.section, entry.membership == .join else {
                return nil
            }
            if needsState || !selection.ranking.isEmpty {
                let feed = view.service.feed
                guard
                    let last = feed.changeIndexes(
                        of: entry.roomID,
                        in: entry.partition,
                        asOf: until
                    )
                else { return nil }
                if needsState, max(last.lastRecipients, last.lastRedaction) > since {
                    isSame = false
                }
                if max(last.lastEvent, last.lastRedaction) > since,
                    try rerank(number, in: &selection)
                {
                    isSame = false
                }
            }
            let sent = known.rooms[entry.roomID]
            isSame =
                isSame && sent == selection[number]?.configuration.digest
                && !parameters.lists.contains { $0.filter.spaces?.contains(entry.roomID) == true }
            changed.append(
                CandidateRoom(entry: number, isJoined: true, before: sent, sent: sent, isNew: false)
            )
        }
        return (selection, isSame ? changed : nil)
    }

    /// Updates a room's time in the ranking, and returns whether the lists may now select other rooms.
    private func rerank(_ number: Int, in selection: inout RoomSelection) throws -> Bool {
        guard let rank = selection.ranking.firstIndex(where: { $0.entry == number }) else {
            return false
        }
        let entry = base.account.memberships[number]
        let before = selection.ranking[rank].activeAt
        let now = try RoomSortKeyCache.SortKeyLookup(
            view,
            base.listening,
            user: user,
            [entry],
            deferred: []
        )
        .activeAt(0)
        guard now != before else { return false }
        selection.ranking[rank].activeAt = now
        // A room that rises within a range that starts at the top displaces no other room.
        let (windows, lists) = (selection.windows, selection[number]?.lists ?? 0)
        return now < before || lists & windows != windows
            || parameters.lists.enumerated().contains { offset, list in
                windows & 1 << UInt64(offset) != 0 && list.ranges.contains { $0.lowerBound > 0 }
            }
    }
}
