import MatrixModel
import MatrixRules
import Primitives

/// A filter that gives no event of a fork more readers than the event has in Synapse.
///
/// Synapse derives the readers of an event from the state of its own branch, and Warbler from all
/// earlier events of the timeline. If each of two branches has a join and a message, no order makes
/// the two agree. This type therefore compares both states at each event. It inserts a *mask* for
/// each membership or history visibility that would admit another reader, and restores the value
/// before the first event that needs no mask. It reads Synapse's state only at forks and merges.
///
/// - SeeAlso: Matrix Client-Server API, "Room History Visibility".
struct VisibilityGuard {
    private static let visibilitySlot = StateSlot("m.room.history_visibility")
    private static let reason =
        "The event was added to hide a concurrent event from the users who cannot read it in Synapse."
    /// The state that determines what users may read, and the content key that does so.
    private static let accessKeys = [
        "m.room.member": "membership", visibilitySlot.type: "history_visibility",
        "m.room.join_rules": "join_rule",
    ]

    /// Synapse's state after an event.
    private struct Branch {
        var head: EventID?
        var group: Int64?
        var visibility = HistoryVisibility.shared
        /// The member events, or nil if no event of the branch has needed them yet.
        var members: [StateSlot: EventID]?
    }

    private let source: Source
    private let events: EventReader
    private let creator: UserID
    private var branch = Branch()
    /// The timeline's visibility event and the member events of local users, without the masks.
    private var state: [StateSlot: Event] = [:]
    private var visibility = HistoryVisibility.shared
    /// The users whose membership in the timeline may differ from that in `branch`.
    private var candidates: Set<StateSlot> = []
    /// The content that currently replaces a value of `state`.
    private var masks: [StateSlot: JSONValue] = [:]
    /// The omitted state events that are still current.
    private var postponed: [StateSlot: Event] = [:]
    private var insertedCount = 0
    /// Each switch between two branches repeats their masks, so the output needs a linear bound.
    private var masksLeft = 10_000

    init(_ source: Source, events: EventReader, creator: UserID) {
        (self.source, self.events, self.creator) = (source, events, creator)
    }

    /// Returns `event`, preceded by the masks that it needs. Call it for each event in timeline
    /// order, including the omitted ones.
    mutating func protect(_ event: Event) throws -> [Event] {
        masksLeft += 1
        try follow(event)
        guard event.omission == nil else { return [event] }
        var required = try event.stateGroup.map { try requiredMasks(in: $0) } ?? masks
        if let slot = event.slot { required[slot] = nil }
        let cost = required.count { masks[$0] != $1 }
        guard cost <= masksLeft else { return try omit(event) }
        masksLeft -= cost
        if let slot = event.slot { (masks[slot], postponed[slot]) = (nil, nil) }
        let inserted = apply(required)
        if let slot = event.slot, slot == Self.visibilitySlot {
            (state[slot], visibility) = (event, event.historyVisibility)
        } else if let slot = event.slot, event.membership != nil,
            source.isLocal(UserID(trusted: slot.key))
        {
            state[slot] = event
            candidates.insert(slot)
        }
        return inserted + [event]
    }

    /// Returns the events that remove the remaining masks and complete the room's state.
    mutating func finish() -> [Event] {
        var inserted = apply([:])
        for (slot, event) in postponed.sorted(by: { $0.key < $1.key }) {
            inserted.append(replace(event, in: slot, with: event.content))
        }
        return inserted
    }

    /// Omits an event that needs too many masks. A state event still removes the earlier value and
    /// changes the access at once, so that later members gain nothing.
    private mutating func omit(_ event: Event) throws -> [Event] {
        var omitted = event
        omitted.omission = "The room has too many forks to hide the event as Synapse does."
        guard let slot = event.slot else { return [omitted] }
        defer { postponed[slot] = event }
        var content: JSONValue = [:]
        if let key = Self.accessKeys[slot.type] { content[key] = .string(event.text(key) ?? "") }
        let replacement = replace(event, in: slot, with: content.serialized())
        return try [omitted] + protect(replacement)
    }

    private mutating func replace(
        _ event: Event,
        in slot: StateSlot,
        with content: [UInt8]
    ) -> Event {
        insertedCount += 1
        return Event(
            insertedAs: "\(events.room) replacement \(insertedCount)",
            in: slot,
            sender: event.sender,
            content: content,
            reason: "The event was added to replace an omitted state event of a fork."
        )
    }

    /// Sets `branch` to Synapse's state after `event`.
    private mutating func follow(_ event: Event) throws {
        guard let group = event.stateGroup else { return }
        defer { (branch.head, branch.group) = (event.id, group) }
        guard group != branch.group else { return }
        guard let slot = event.slot, event.parents == [branch.head] else {
            let id = try load(Self.visibilitySlot.type, of: group)[Self.visibilitySlot]
            branch = Branch(visibility: try id.map(events.event)?.historyVisibility ?? .shared)
            return
        }
        if slot == Self.visibilitySlot { branch.visibility = event.historyVisibility }
        if event.membership != nil {
            branch.members?[slot] = event.id
            candidates.insert(slot)
        }
    }

    private mutating func requiredMasks(in group: Int64) throws -> [StateSlot: JSONValue] {
        var required: [StateSlot: JSONValue] = [:]
        let allowed = branch.visibility
        let strictestFirst: [HistoryVisibility] = [.joined, .invited, .shared, .worldReadable]
        let effective = strictestFirst.first { $0 == allowed || $0 == visibility } ?? allowed
        if effective != visibility {
            required[Self.visibilitySlot] = ["history_visibility": .string(allowed.name)]
        }
        guard allowed == .joined || allowed == .invited else { return required }
        if branch.members == nil {
            branch.members = try load("m.room.member", of: group)
            candidates = Set(state.keys).subtracting([Self.visibilitySlot])
        }
        func admits(_ member: Event?, under setting: HistoryVisibility) -> Bool {
            let membership = member?.membership.flatMap { Membership($0) } ?? .leave
            return setting.permits(membership: membership, joinsLater: false)
        }
        for slot in exchange(&candidates, with: []) {
            guard state[slot]?.id != branch.members?[slot], admits(state[slot], under: .invited)
            else { continue }
            let member = try branch.members?[slot].map(events.event)
            guard member?.membership != state[slot]?.membership else { continue }
            candidates.insert(slot)
            if admits(state[slot], under: effective), !admits(member, under: allowed) {
                required[slot] = ["membership": "leave"]
            }
        }
        return required
    }

    /// Returns the events that replace the current masks with `required`.
    private mutating func apply(_ required: [StateSlot: JSONValue]) -> [Event] {
        defer { masks = required }
        let changed = Set(masks.keys).union(required.keys).filter { masks[$0] != required[$0] }
        return changed.sorted().map { slot in
            insertedCount += 1
            // Only the default visibility has no event.
            let original = state[slot]
            let standard: JSONValue = ["history_visibility": "shared"]
            return Event(
                insertedAs: "\(events.room) mask \(insertedCount)",
                in: slot,
                sender: original?.sender ?? creator,
                content: required[slot]?.serialized() ?? original?.content ?? standard.serialized(),
                reason: Self.reason
            )
        }
    }

    /// Returns the state of one event type. A state group stores only its difference from an
    /// earlier group, and Synapse starts a new chain after 100 groups.
    private func load(_ type: String, of group: Int64) throws -> [StateSlot: EventID] {
        let query = """
            WITH RECURSIVE chain(id) AS (SELECT CAST($1 AS BIGINT)
                UNION SELECT prev_state_group FROM state_group_edges, chain WHERE state_group = id)
            SELECT type, state_key, event_id FROM state_groups_state
            WHERE state_group IN (SELECT id FROM chain) AND type = '\(type)' ORDER BY state_group
            """
        var found: [StateSlot: EventID] = [:]
        try source.stateDatabase.forEach(query, "\(group)") {
            found[$0.slot] = $0.id("event_id") as EventID
        }
        return found
    }
}
