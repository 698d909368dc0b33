import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Sync

/// Rooms that the user calls direct (`m.direct`): read when first asked.
final class DirectRooms {
    private let user: UserID
    private let view: ReadView
    private var rooms: Set<RoomID>?

    init(_ user: UserID, _ view: ReadView) {
        self.user = user
        self.view = view
    }

    func holds(_ roomID: RoomID) throws -> Bool {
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
        _ rooms: ToldRooms,
        _ typing: TypingNews
    ) throws -> SlidingExtensions {
        var extensions = SlidingExtensions()
        if let toDevice = wishes.toDevice { extensions.toDevice = try messages(toDevice) }
        if wishes.wantsKeys {
            var section =
                base.account.devices.tallies[base.sync.requester.deviceID]
                .map { DeviceSection($0) } ?? DeviceSection()
            // Who comes with a position that means nothing any more may have missed anything.
            if known != nil || base.sync.startsAnew {
                try base.addLists(
                    draft.plan,
                    but: talkative(draft),
                    holding: draft.held,
                    to: &section
                )
            }
            extensions.keys = section
        }
        if let scope = wishes.accountData {
            extensions.accountData = try accountData(&draft, rooms, scope)
        }
        if wishes.receipts != nil { extensions.receipts = draft.receipts }
        if let scope = wishes.typing {
            let included = roomsInScope(typing.rooms.map(\.roomID), rooms, draft, scope)
            extensions.typing = typing.rooms.filter { included.contains($0.roomID) }
                .map { ($0.roomID, typingEvent($0.userIDs)) }
        }
        return extensions
    }

    /// Returns those of `roomIDs` that the client knows and that `scope` includes.
    private func roomsInScope(
        _ roomIDs: [RoomID],
        _ rooms: ToldRooms,
        _ draft: Draft,
        _ scope: SlidingWishes.Scope
    ) -> Set<RoomID> {
        let candidates = Set(roomIDs.filter { rooms[$0] != nil })
        if scope.isEverything || candidates.isEmpty { return candidates }
        let included = base.account.standings.enumerated().filter { number, standing in
            candidates.contains(standing.roomID)
                && (draft.choice.common == nil || standing.membership == .join)
                && draft.choice[number].map { isWanted(standing, $0, scope) } == true
        }
        return Set(included.map(\.element.roomID))
    }

    private func accountData(
        _ draft: inout Draft,
        _ rooms: ToldRooms,
        _ scope: SlidingWishes.Scope
    ) throws -> SlidingExtensions.AccountData {
        var data = SlidingExtensions.AccountData()
        data.global = draft.items.global
        if known != nil {
            // What was set before the client knew the room.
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

    /// Rooms where there was but talk, as far as that is known without a read, by standing.
    private func talkative(_ draft: Draft) -> Set<Int> {
        var talkative: Set<Int> = []
        for room in draft.plan.rooms where draft.activities[room.standing] == .said {
            guard case .join(let since?, let until) = room.section else { continue }
            let roomID = base.account.standings[room.standing].roomID
            let tail = view.service.opened.tails.tail(
                of: roomID,
                from: .after(since),
                to: .after(until),
                in: view
            )
            if tail != nil { talkative.insert(room.standing) }
        }
        return talkative
    }

    /// Messages to the device after the one that it names: those up to there it has.
    private func messages(_ wish: SlidingWishes.ToDevice) throws -> SlidingExtensions.ToDevice {
        var last =
            wish.since.flatMap { InboxToken($0, incarnation: view.settings.incarnation) }?
            .position ?? .zero
        var section = DeviceSection()
        let tally = base.account.devices.tallies[base.sync.requester.deviceID]
        if let tally, tally.waiting > 0 {
            try base.addMessages(to: &section, &last, limit: wish.limit)
        }
        let token = InboxToken(incarnation: view.settings.incarnation, position: last)
        return SlidingExtensions.ToDevice(next: token.text, messages: section.messages)
    }
}
