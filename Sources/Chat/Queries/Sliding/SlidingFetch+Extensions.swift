import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Sync

/// The set of a user's direct message rooms (`m.direct`), loaded on first use.
final class DirectRooms {
    private let user: UserID
    private let view: ReadView
    private var rooms: Set<RoomID>?

    init(_ user: UserID, _ view: ReadView) {
        self.user = user
        self.view = view
    }

    func contains(_ roomID: RoomID) throws -> Bool {
        if let rooms { return rooms.contains(roomID) }
        let content = try view.accountData(user, nil, "m.direct")
        let root = content.flatMap { try? JSONDocument(parsing: $0).root }
        let listed = root?.members.flatMap { $0.value.elements.compactMap(\.string) } ?? []
        // A longer string is not a room ID, and is costly to hash.
        let rooms = Set(
            listed.lazy.filter { $0.utf8.count <= identifierBytesMax }.map(RoomID.init(trusted:))
        )
        self.rooms = rooms
        return rooms.contains(roomID)
    }
}

extension SlidingFetch {
    func extensions(
        _ draft: inout Draft,
        _ rooms: SentRooms,
        _ typing: TypingUpdates
    ) throws -> SlidingExtensions {
        var extensions = SlidingExtensions()
        if let toDevice = parameters.toDevice { extensions.toDevice = try messages(toDevice) }
        if parameters.wantsKeys {
            var section =
                base.account.deviceCounts.value[base.sync.requester.deviceID]
                .map { DeviceSection($0) } ?? DeviceSection()
            // A client whose position is no longer valid may have missed any change.
            if known != nil || base.sync.isReset {
                try base.addLists(
                    draft.plan,
                    excluding: draft.messageOnlyRooms,
                    deferring: draft.deferred,
                    to: &section
                )
            }
            extensions.keys = section
        }
        if let scope = parameters.accountData {
            extensions.accountData = try accountData(&draft, rooms, scope)
        }
        if parameters.receipts != nil {
            if let known, known.scopes.receipts != scopes.receipts {
                try addEarlierReceipts(rooms, &draft)
            }
            extensions.receipts = draft.receipts
        }
        if let scope = parameters.typing {
            let updates = typing.rooms + earlierTyping(typing, draft)
            let included = roomsInScope(updates.map(\.roomID), rooms, draft, scope)
            extensions.typing = updates.filter { included.contains($0.roomID) }
                .map { ($0.roomID, typingEvent($0.userIDs)) }
        }
        return extensions
    }

    /// Returns the unchanged typing state that the position records but the client has not
    /// received, because the client did not have the room or had not requested its typing state.
    private func earlierTyping(_ updates: TypingUpdates, _ draft: Draft) -> [TypingUpdates.Room] {
        guard let known, !known.stream.typing.typists.isEmpty else { return [] }
        let isNewScope = known.scopes.typing != scopes.typing
        guard isNewScope || !draft.initial.isEmpty else { return [] }
        let (updated, initial) = (Set(updates.rooms.map(\.roomID)), Set(draft.initial))
        return view.service.feed.typingUpdates(
            base.listening.subscription,
            known: [],
            roomsMax: TypingCursor.roomsMax,
            now: view.now()
        ).rooms.filter {
            !updated.contains($0.roomID) && (isNewScope || initial.contains($0.roomID))
        }
    }

    /// Returns those of `roomIDs` that the client knows and that `scope` includes.
    private func roomsInScope(
        _ roomIDs: [RoomID],
        _ rooms: SentRooms,
        _ draft: Draft,
        _ scope: SlidingSyncParameters.Scope
    ) -> Set<RoomID> {
        let candidates = Set(roomIDs.filter { rooms[$0] != nil })
        if scope.isEverything || candidates.isEmpty { return candidates }
        let included = base.account.memberships.enumerated().filter { number, entry in
            candidates.contains(entry.roomID)
                && (draft.selection.common == nil || entry.membership == .join)
                && draft.selection[number].map { isWanted(entry, $0, scope) } == true
        }
        return Set(included.map(\.element.roomID))
    }

    private func accountData(
        _ draft: inout Draft,
        _ rooms: SentRooms,
        _ scope: SlidingSyncParameters.Scope
    ) throws -> SlidingExtensions.AccountData {
        var data = SlidingExtensions.AccountData()
        data.global = draft.items.global
        if let known, known.scopes.accountData != scopes.accountData {
            let all = try base.accountData(since: nil, until: draft.plan.accountUntil)
            draft.items.byRoom = all.byRoom
            if known.scopes.accountData == 0 { data.global = all.global }
        } else if known != nil {
            // This includes account data that was set before the client received the room.
            for roomID in draft.initial {
                draft.items.byRoom[roomID] = try base.roomData(of: roomID)
            }
        }
        let included = roomsInScope(Array(draft.items.byRoom.keys), rooms, draft, scope)
        data.rooms = draft.items.byRoom.sorted { $0.key < $1.key }
            .filter { !$0.value.isEmpty && included.contains($0.key) }
            .map { ($0.key, $0.value) }
        return data
    }

    /// Returns the to-device messages after the request's `since` token, which acknowledges the
    /// earlier ones.
    private func messages(
        _ request: SlidingSyncParameters.ToDevice
    ) throws -> SlidingExtensions.ToDevice {
        let (timeline, account) = (view.settings.timelineNumber, base.sync.account)
        let since = request.since.flatMap { InboxToken($0, timelineNumber: timeline) }
        let end = base.restarts.validEnd(of: account, after: since?.recovery)
        var last = min(since?.position ?? .zero, StreamPosition(end.raw - 1))
        var section = DeviceSection()
        let counts = base.account.deviceCounts.value[base.sync.requester.deviceID]
        if let counts, counts.waiting > 0 {
            try base.addMessages(to: &section, &last, limit: request.limit)
        }
        var recovery = base.restarts.recovery(of: account)
        if let since, last == since.position { recovery = max(recovery, since.recovery) }
        let token = InboxToken(timelineNumber: timeline, position: last, recovery: recovery)
        return SlidingExtensions.ToDevice(next: token.text, messages: section.messages)
    }
}
