import MatrixModel
package import Primitives
import Projections

/// The relation types that the Matrix specification defines. Any other string is also a valid
/// relation type.
extension Relation {
    package static let annotation: ByteString = "m.annotation"
    package static let reference: ByteString = "m.reference"
    package static let replacement: ByteString = "m.replace"
    package static let thread: ByteString = "m.thread"

    /// The maximum depth to which relations are followed.
    package static let stepsMax = 3
}

extension Projector {
    /// Indexes an event's relation. A relation to an event that the room does not have yet is
    /// ignored.
    mutating func relate(
        _ event: StoredEvent,
        at position: StreamPosition,
        in room: RoomRow,
        _ head: inout RoomHeadRow
    ) throws {
        guard let relation = event.relation,
            let target = try self.event(relation.eventID, before: position, in: room)
        else { return }
        let (ancestors, thread) = try self.ancestors(of: target, in: room)
        var row = RelationRow(event, as: relation.kind, to: target.position)
        row.thread = relation.kind == Relation.thread ? nil : thread
        if try count(event, relation.kind, at: position, for: target, in: room, &row) {
            row.isCounted = true
            head.lastRelated = max(head.lastRelated, target.position)
        }
        put(keys.relation(room.number, target.position, position), row)
        let own = keys.relation(
            room.number,
            target.position,
            relation.kind,
            by: event.sender,
            position
        )
        putBlind(own, .empty)
        (row.isCounted, row.previous, row.next) = (false, .zero, .zero)
        for ancestor in ancestors {
            putBlind(keys.relation(room.number, ancestor, position), row)
        }
        put(
            keys.relationTargets(room.number, position),
            RelationTargetsRow(parent: target.position, ancestors: ancestors)
        )
    }

    /// Removes a redacted or expired event from the relation indexes and from its parent's summary.
    mutating func unrelate(at position: StreamPosition, in room: RoomRow) throws {
        guard let targets = try self[keys.relationTargets(room.number, position)] else { return }
        let key = keys.relation(room.number, targets.parent, position)
        guard let row = try self[key] else { return }
        delete(key)
        delete(keys.relationTargets(room.number, position))
        delete(keys.relation(room.number, targets.parent, row.kind, by: row.sender, position))
        for ancestor in targets.ancestors { delete(keys.relation(room.number, ancestor, position)) }
        if row.isCounted { try uncount(row, at: position, in: room) }
    }

    /// Returns the positions of an event's ancestors and the root of its thread, if any. The search
    /// stops at a redacted event, which has no relation.
    private func ancestors(
        of event: PlacedEvent,
        in room: RoomRow
    ) throws -> (found: [StreamPosition], thread: ByteString?) {
        var found: [StreamPosition] = []
        var last = event
        while let relation = last.event.relation, found.count < Relation.stepsMax - 1,
            let ancestor = try self.event(relation.eventID, before: last.position, in: room)
        {
            found.append(ancestor.position)
            if relation.kind == Relation.thread { return (found, ByteString(relation.eventID)) }
            last = ancestor
        }
        return (found, nil)
    }

    private func event(
        _ eventID: EventID,
        before position: StreamPosition,
        in room: RoomRow
    ) throws -> PlacedEvent? {
        guard let location = try self[keys.event(eventID)], location.room == room.number,
            location.position < position,
            let event = try self[keys.timeline(room.number, location.position)]?.event
        else { return nil }
        return PlacedEvent(position: location.position, event: event)
    }

    // MARK: Aggregation counts

    /// Adds an event to the summary of `target`. Returns false if the relation is not aggregated.
    private mutating func count(
        _ event: StoredEvent,
        _ kind: ByteString,
        at position: StreamPosition,
        for target: PlacedEvent,
        in room: RoomRow,
        _ row: inout RelationRow
    ) throws -> Bool {
        let original = target.event
        // State events, edits and annotations have no bundled aggregations.
        guard original.stateKey == nil, original.relation?.kind != Relation.replacement,
            original.relation?.kind != Relation.annotation
        else { return false }
        let key = keys.summary(room.number, target.position)
        var summary = try self[key] ?? RelationSummaryRow()
        switch kind {
        case Relation.replacement:
            guard event.sender == original.sender, event.type == original.type,
                event.stateKey == nil
            else { return false }
            summary.replacements += 1
        case Relation.reference: summary.references += 1
        case Relation.thread:
            // Threads cannot be nested.
            guard original.relation == nil else { return false }
            row.previous = summary.latest
            if summary.latest > .zero {
                try change(keys.relation(room.number, target.position, summary.latest)) {
                    $0.next = position
                }
                delete(keys.thread(room.number, summary.latest))
            }
            put(keys.thread(room.number, position), Counter(target.position.raw))
            summary.latest = position
            summary.threaded += 1
        default: return false
        }
        put(key, summary)
        return true
    }

    private mutating func uncount(
        _ row: RelationRow,
        at position: StreamPosition,
        in room: RoomRow
    ) throws {
        let key = keys.summary(room.number, row.parent)
        guard var summary = try self[key] else { return }
        switch row.kind {
        case Relation.replacement: summary.replacements -= 1
        case Relation.reference: summary.references -= 1
        default:
            summary.threaded -= 1
            if summary.threaded == 0, let root = try self[keys.timeline(room.number, row.parent)],
                root.event.isExpiredRoot
            {
                delete(root.event, at: row.parent, in: room)
            }
            if row.previous > .zero {
                try change(keys.relation(room.number, row.parent, row.previous)) {
                    $0.next = row.next
                }
            }
            if row.next > .zero {
                try change(keys.relation(room.number, row.parent, row.next)) {
                    $0.previous = row.previous
                }
            }
            if summary.latest == position {
                delete(keys.thread(room.number, position))
                summary.latest = row.previous
                if row.previous > .zero {
                    put(keys.thread(room.number, row.previous), Counter(row.parent.raw))
                }
            }
        }
        if summary.isEmpty { delete(key) } else { put(key, summary) }
    }
}
