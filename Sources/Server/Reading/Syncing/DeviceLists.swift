import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// Whom a device has a reason to look up again: who has other devices, who came into an encrypted room, and who
/// shares none any more.
struct DeviceLists {
    private(set) var changed: Set<UserID> = []
    /// With the rooms that they are out of: their accounts may not have heard yet.
    private(set) var departed: [UserID: Set<RoomID>] = [:]

    var isEmpty: Bool { changed.isEmpty && departed.isEmpty }

    /// So many who left are looked at. Who is missed is named when they meet again.
    static let departedMax = 500

    /// - Parameters:
    ///   - since: nil for a room that is new to the user: everybody there counts.
    ///   - until: inclusive.
    mutating func note(_ room: RoomRows, since: LogIndex?, until: LogIndex) throws {
        let reader = room.reader
        guard try reader.state("m.room.encryption", in: room.room) != nil else { return }
        guard let since else { return try noteEverybody(in: room) }
        changed.formUnion(try reader.deviceLists(in: room.room, since: since, until: until))
        let changes = try reader.stateChanges(
            in: room.room,
            from: .after(since),
            to: .after(until)
        )
        if changes.contains(where: { $0.row.type == "m.room.encryption" }) {
            return try noteEverybody(in: room)
        }
        for key in Set(changes.filter { $0.row.type == "m.room.member" }.map(\.row.stateKey)) {
            guard let event = try reader.state("m.room.member", key, in: room.room)?.event else {
                continue
            }
            note(UserID(trusted: key.raw), Membership(ofContent: event.clear[...]), in: room.roomID)
        }
    }

    private mutating func note(_ user: UserID, _ membership: Membership?, in roomID: RoomID) {
        switch membership {
        case .join, .invite: changed.insert(user)
        case .leave, .ban: noteDeparted(user, from: roomID)
        case .knock, nil: break
        }
    }

    private mutating func noteDeparted(_ user: UserID, from roomID: RoomID) {
        guard departed.count < Self.departedMax || departed[user] != nil else { return }
        departed[user, default: []].insert(roomID)
    }

    private mutating func noteEverybody(in room: RoomRows) throws {
        try room.reader.states(of: room.room, type: "m.room.member") { member in
            let membership = Membership(ofContent: member.event.clear[...])
            if membership == .join || membership == .invite {
                changed.insert(UserID(trusted: member.event.stateKey?.raw ?? ""))
            }
            return true
        }
    }

    /// A room that the user was in, and is out of by the event at `last`: who came or went after that is not theirs
    /// to know, however often they ask with an old token.
    mutating func noteLeft(_ room: RoomRows, at last: StreamPosition) throws {
        let reader = room.reader
        guard try reader.state("m.room.encryption", "", in: room.room, at: last) != nil else {
            return
        }
        var changedSince: [UserID] = []
        try reader.states(of: room.room, type: "m.room.member") { member in
            let user = UserID(trusted: member.event.stateKey?.raw ?? "")
            if member.position > last {
                changedSince.append(user)
            } else if Membership(ofContent: member.event.clear[...]) == .join {
                noteDeparted(user, from: room.roomID)
            }
            return departed.count < Self.departedMax
        }
        for user in changedSince where departed.count < Self.departedMax {
            let earlier = try reader.state(
                "m.room.member",
                ByteString(user),
                in: room.room,
                at: last
            )
            if earlier?.row.word == "join" { noteDeparted(user, from: room.roomID) }
        }
    }

    /// - Parameters:
    ///   - news: whose keys there is a reason to look at, whatever rooms say.
    ///   - rooms: where the user is.
    func write(
        into section: inout DeviceSection,
        for user: UserID,
        news: [UserID],
        in rooms: Set<RoomID>,
        _ view: ReadView
    ) throws {
        var changed = changed
        changed.remove(user)
        changed.formUnion(news)
        section.changed = changed.sorted()
        section.left = try departed.filter { other, gone in
            guard other != user, !changed.contains(other) else { return false }
            return try view.rooms(of: other).allSatisfy {
                !rooms.contains($0) || gone.contains($0)
            }
        }.map(\.key)
    }
}

extension DeviceSection {
    /// What is told in any case.
    init(_ tally: DeviceTallyRow) {
        self.init()
        oneTimeKeys = tally.oneTime
        unusedFallbacks = tally.unusedFallbacks
    }
}

extension SyncFetch {
    /// Messages of one answer at most: the rest comes with the next, at once.
    static let messagesMax = 100
    /// The same for their bytes, but for the last one.
    static let messageBytesMax = 1 << 20

    /// What there is to tell this device, and up to which message.
    ///
    /// - Parameter talkative: Rooms where nobody came or went, and nobody has other devices.
    func deviceSection(
        _ plan: SyncPlan?,
        _ talkative: Set<Int>,
        holding held: Set<PartitionID>
    ) throws -> (section: DeviceSection, last: StreamPosition) {
        var last = since?.toDevice ?? .zero
        // A device that has no keys yet may be about to publish them, and know others' already.
        let tally = account.devices.tallies[sync.requester.deviceID] ?? DeviceTallyRow()
        var section = DeviceSection(tally)
        guard let plan else { return (section, last) }
        if tally.waiting > 0 { try addMessages(to: &section, &last) }
        // Who begins knows nobody's devices yet.
        if since != nil || sync.startsAnew {
            try addLists(plan, but: talkative, holding: held, to: &section)
        }
        return (section, last)
    }

    func addMessages(
        to section: inout DeviceSection,
        _ last: inout StreamPosition,
        limit: Int = Self.messagesMax
    ) throws {
        let known = last
        var told: [StreamPosition] = []
        var bytes = 0
        try view.reader(sync.account).toDevice(user, sync.requester.deviceID) { position, row in
            guard position > known else {
                told.append(position)
                return told.count < TakeToDevice.placesMax
            }
            guard position.index <= applied(sync.account),
                section.messages.count < min(limit, Self.messagesMax),
                bytes < Self.messageBytesMax
            else { return false }
            last = position
            bytes += row.sealed.count
            #if PLANTED_BUGS
            if PlantedBug.inboxEmptiedEarly.isActive { told.append(position) }
            #endif
            // Without the key it says nothing any more.
            if let content = try view.opener.open(row.sealed, for: .toDevice(user, row.type)) {
                section.messages.append(
                    DeviceSection.Message(sender: row.sender, type: row.type, content: content)
                )
            }
            return true
        }
        view.service.taken.remove(told, of: sync.requester)
    }

    func addLists(
        _ plan: SyncPlan,
        but talkative: Set<Int>,
        holding held: Set<PartitionID>,
        to section: inout DeviceSection
    ) throws {
        var lists = DeviceLists()
        for room in plan.rooms where !talkative.contains(room.standing) {
            let standing = account.standings[room.standing]
            guard !held.contains(standing.partition),
                let rows = try view.rows(of: standing.roomID)
            else { continue }
            switch room.section {
            case .join(let since, let until):
                // A token can be made up so that the record by which the user is out has to wait.
                guard standing.membership == .join else { continue }
                try lists.note(rows, since: since, until: until)
            case .leave(.some, let last) where standing.previous == .join:
                try lists.noteLeft(rows, at: StreamPosition(last))
            default: break
            }
        }
        let known = since?.account ?? .zero
        let news = account.devices.news.filter { $0.value > known }.map(\.key)
        guard !lists.isEmpty || !news.isEmpty else { return }
        try lists.write(
            into: &section,
            for: user,
            news: news,
            in: Set(account.standings.filter { $0.membership == .join }.map(\.roomID)),
            view
        )
    }
}
