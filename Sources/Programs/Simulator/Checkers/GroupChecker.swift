import Homeserver
import MatrixModel
import Partitions
import Primitives

/// A model of groups and room members, built from the committed entries without the planner.
struct GroupChecker {
    /// The creator of the rooms, who alone bans and unbans users.
    static let owner = UserID(trusted: "@owner:sim.example")
    /// The users of the workload. They are enough for removals to need a confirmation.
    static let users = (0..<14).map { UserID(trusted: "@staff\($0):sim.example") }
    static let plainRoom = RoomID(trusted: "!plain:sim.example")
    /// The only room whose links may adopt members.
    static let adoptingRoom = RoomID(trusted: "!adopting:sim.example")
    /// A room without links, which users join through their access to `plainRoom`.
    static let childRoom = RoomID(trusted: "!child:sim.example")
    static let rooms = [plainRoom, adoptingRoom, childRoom]

    private struct Seat {
        var membership = "leave"
        /// Whether a group gave the user the current membership.
        var isThroughGroup = false
        var wasEverAdded = false
    }

    private var members: [UserGroupID: Set<UserID>] = [:]
    private var links: [RoomID: Set<UserGroupID>] = [:]
    private var seats: [RoomID: [UserID: Seat]] = [:]
    /// The number of members whom the job has removed.
    private(set) var removals = 0

    mutating func observe(_ entry: ApplyInput) throws(Violation) {
        let isLinked = entry.facts.contains {
            if case .linkedMemberSet = $0 { true } else { false }
        }
        for fact in entry.facts {
            switch fact {
            case .groupChanged(.member(let id, let user, let isMember)):
                members[id, default: []].set(user, isMember)
            case .groupChanged(.link(let id, let room, let row)):
                links[room, default: []].set(id, row != nil)
            case .groupChanged(.deletion(let id)):
                members[id] = nil
                for room in Self.rooms { links[room]?.remove(id) }
            case .accountKindSet(let fact):
                members[UserGroupRow.allStaff.id, default: []].set(fact.userID, fact.kind == .staff)
            case .eventAppended(let fact) where fact.event.type == "m.room.member":
                try observe(fact.event, in: fact.roomID, isLinked: isLinked)
            default: break
            }
        }
    }

    private mutating func observe(
        _ event: StoredEvent,
        in room: RoomID,
        isLinked: Bool
    ) throws(Violation) {
        let user = UserID(trusted: event.stateKey?.raw ?? "")
        var seat = seats[room]?[user] ?? Seat()
        guard seat.membership != "ban" || event.sender == Self.owner else {
            throw Violation("the server never overrides a ban", "\(user) in \(room)")
        }
        let membership = membershipValue(event)
        guard membership != seat.membership else { return }
        if isLinked, membership == "leave" {
            removals += 1
            guard seat.wasEverAdded || room == Self.adoptingRoom else {
                throw Violation(
                    "groups remove only members whom they added or adopted",
                    "\(user) in \(room)"
                )
            }
        }
        seat.membership = membership
        seat.isThroughGroup = isLinked && membership == "join"
        if seat.isThroughGroup { seat.wasEverAdded = true }
        seats[room, default: [:]][user] = seat
    }

    /// A description of a membership that differs from the groups, or nil if there is none.
    var problem: String? {
        for room in Self.rooms {
            let linked = links[room == Self.childRoom ? Self.plainRoom : room] ?? []
            for user in Self.users {
                let seat = seats[room]?[user] ?? Seat()
                if !linked.contains(where: { members[$0]?.contains(user) == true }) {
                    if seat.isThroughGroup { return "\(user) is still in \(room)" }
                } else if room != Self.childRoom, !["join", "ban"].contains(seat.membership) {
                    return "\(user) is missing from \(room)"
                }
            }
        }
        return nil
    }
}

extension Set {
    fileprivate mutating func set(_ element: Element, _ isMember: Bool) {
        if isMember { insert(element) } else { remove(element) }
    }
}
