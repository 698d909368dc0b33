package import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections

/// The difference between the members of linked groups and the members of their rooms.
package struct MembershipPlan: Sendable {
    /// The intended records of some users, by room. A nil record takes the user's access back.
    package typealias Steps = [RoomID: [(user: UserID, row: LinkedMemberRow?)]]

    /// The number of users who can always lose rooms without a confirmation.
    private static let routineUsersMax = 10
    /// The number of users above which a removal always needs a confirmation.
    private static let unconfirmedUsersMax = 100

    /// The revisions on which the plan is based. A missing revision is zero.
    package var revisions: [RoomID: UInt64] = [:]
    /// The accounts that are not deactivated.
    package private(set) var activeUsers: Set<UserID> = []
    /// The joins, adoptions and changes of power levels.
    package private(set) var grants: Steps = [:]
    package private(set) var removals: Steps = [:]
    /// The removals that wait for a confirmation.
    package private(set) var held: Steps = [:]
    /// The part of `held` that the rooms have yet to record.
    package private(set) var newlyHeld: Steps = [:]

    /// The users whose removal waits for a confirmation.
    package var heldUsers: Set<UserID> { Self.users(in: held) }

    private static func users(in steps: Steps) -> Set<UserID> {
        Set(steps.values.joined().map(\.user))
    }

    /// Creates a plan without steps.
    package init() {}

    /// - Parameter rooms: A view that was created before the read barrier of `groups`. The groups
    ///   are then at least as new as those on which the rooms' revisions are based.
    fileprivate init(rooms: ReadView, groups: GroupView) throws {
        var links: [RoomID: [GroupLink]] = [:]
        for partition in rooms.served {
            for (room, revision) in try rooms.reader(partition).linkedRooms() {
                revisions[room] = revision.value
                links[room] = []
            }
        }
        let active = Set(try groups.users { !$1.isDeactivated })
        activeUsers = active
        var members: [UserGroupID: [UserID]] = [:]
        for group in try groups.groups() {
            let own = try groups.links(of: group)
            guard !own.isEmpty else { continue }
            members[group.id] = try groups.members(of: group).filter { active.contains($0) }
            for link in own {
                for room in link.rooms { links[room, default: []].append(link) }
            }
        }
        let memberSets = members.mapValues { Set($0) }
        var managed: Set<UserID> = []
        for (roomID, linked) in links where groups.isServed(roomID) {
            guard let room = try rooms.room(roomID) else { continue }
            let rows = rooms.home(of: roomID)
            let records = try rows.linkedMembers(of: roomID)
            var wanted: [UserID: LinkedMemberRow] = [:]
            for link in linked {
                let adds =
                    try link.roomID == roomID
                    && groups.state(of: link) == .active
                let previous = adds ? link.rooms.dropLast().last : nil
                let inherited = try previous.map { try rows.linkedMembers(of: $0) } ?? [:]
                for user in members[link.group.id] ?? [] {
                    let old = records[user]
                    guard adds || old != nil else { continue }
                    var row =
                        wanted[user]
                        ?? LinkedMemberRow(powerLevel: 0, isManaged: old?.isManaged == true)
                    if let known = old ?? inherited[user] { row.ownLevel = known.ownLevel }
                    let limit: UInt8 = adds ? .max : old?.powerLevel ?? 0
                    row.powerLevel = max(row.powerLevel, min(link.row.powerLevel, limit))
                    if link.row.adopts || inherited[user]?.isManaged == true {
                        row.isManaged = true
                    }
                    row.isJoined = adds || (wanted[user] ?? old)?.isJoined == true
                    wanted[user] = row
                }
            }
            // A user who joined through a linked room stays while a group gives access to it, or to
            // another room whose members may join.
            let allowed = try room.joinRules().allowedRooms.filter { links[$0] != nil }
            for (user, row) in records where row.isJoined && wanted[user] == nil {
                guard let source = row.source else { continue }
                let isAdmitted = ([source] + allowed).flatMap { links[$0] ?? [] }.contains {
                    memberSets[$0.group.id]?.contains(user) == true
                }
                if isAdmitted || !groups.isServed(source) { wanted[user] = row }
            }
            for (user, row) in wanted where row != records[user] {
                if try room.membership(of: user) != .ban {
                    grants[roomID, default: []].append((user, row))
                }
            }
            for (user, row) in records {
                if row.isManaged { managed.insert(user) }
                // A deactivated user leaves by themselves, which a restore can undo.
                if wanted[user] == nil, active.contains(user) || !row.isJoined {
                    planRemoval(of: user, row, from: roomID)
                }
            }
        }
        decideHold(managedCount: managed.count)
    }

    private mutating func planRemoval(of user: UserID, _ row: LinkedMemberRow, from room: RoomID) {
        if !row.isManaged || !row.isJoined || row.removal == .confirmed {
            removals[room, default: []].append((user, nil))
        } else if row.removal == .held {
            held[room, default: []].append((user, row))
        } else {
            var marked = row
            marked.removal = .held
            newlyHeld[room, default: []].append((user, marked))
        }
    }

    /// Holds the new removals if they are unusually many, and otherwise releases them.
    private mutating func decideHold(managedCount: Int) {
        let count = Self.users(in: newlyHeld).count
        // If some removals are held, the new ones may be the rest of the same change.
        let limit = held.isEmpty ? min(managedCount / 10, Self.unconfirmedUsersMax) : 0
        guard count <= max(limit, Self.routineUsersMax) else {
            return held.merge(newlyHeld) { $0 + $1 }
        }
        for (room, steps) in newlyHeld {
            for step in steps { removals[room, default: []].append((step.user, nil)) }
        }
        newlyHeld = [:]
    }
}

extension ReadService {
    /// Returns whether the local replicas have a link, or a room that a link has changed.
    package func hasLinkedRooms() throws -> Bool {
        let view = view()
        let groups = GroupView(view: view)
        return try groups.groups().contains { try groups.linkCount(of: $0) > 0 }
            || view.served.contains { try !view.reader($0).linkedRooms().isEmpty }
    }

    /// Waits for the read barriers, and returns a function that computes the current plan. Its
    /// cost is linear in the number of memberships, so do not call it on a request thread.
    package func membershipPlanner() async throws -> @Sendable () throws -> MembershipPlan {
        let rooms = try await latestOfAll(.confirmedIfReachable)
        let groups = try await latestGroups()
        return {
            try MembershipPlan(rooms: rooms, groups: groups)
        }
    }
}
