import MatrixModel
package import Primitives

extension ExpireEvents {
    /// The limits on the events that one command reads, which bound the scheduler's work.
    package static let eventsMax = 500
    private static let bytesMax = 1 << 20

    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [SetLegalHold.scope(of: roomID)] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let unchanged = Decision.repeated(.done, after: .zero)
        let slot = RoomRetention.slot
        // The decider's head includes a change of the room's lifetime that is still in flight.
        guard try decider.rows.legalHold(on: roomID) == nil,
            let head = try decider.head(roomID, loading: [slot]),
            policy.lifetime(under: head.event(at: slot)) == lifetime,
            let room = try decider.rows.room(roomID)
        else { return unchanged }
        var fact = EventsExpired(roomID: roomID, positions: [], end: .zero)
        var (eventsLeft, bytesLeft) = (Self.eventsMax, Self.bytesMax)
        let cutoff = min(self.cutoff, context.now.subtracting(milliseconds: lifetime))
        fact.end = try decider.rows.events(of: room, before: cutoff, lifetime: lifetime) {
            position,
            isState,
            byteCount in
            if !isState { fact.positions.append(position) }
            eventsLeft -= 1
            bytesLeft -= byteCount
            return eventsLeft > 0 && bytesLeft > 0
        }
        guard eventsLeft < Self.eventsMax else { return unchanged }
        var obsolete: [LogIndex] = []
        try decider.rows.earlyExpiries(of: room, after: .zero) { index, positions in
            guard positions.allSatisfy({ $0 < fact.end }) else { return false }
            obsolete.append(index)
            return obsolete.count < Self.eventsMax
        }
        return .append([.messagesExpired(MessagesExpired(fact, obsolete: obsolete))], .done)
    }
}

extension EventsExpired {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        try apply(into: &rows, at: place, keepingThreads: false)
    }

    func apply(into rows: inout Projector, at place: FactPosition, keepingThreads: Bool) throws {
        guard let room = try rows.room(roomID), var head = try rows.head(room.number) else {
            return
        }
        var byteCount = 0
        var early = EarlyExpiryRow(positions: [], reached: .zero)
        for position in positions {
            let key = rows.keys.timeline(room.number, position)
            guard let event = try rows[key]?.event, !event.isState else { continue }
            if keepingThreads,
                try rows[rows.keys.summary(room.number, position)]?.threaded ?? 0 > 0,
                let version = RoomVersion(rawValue: room.version)
            {
                rows.put(key, TimelineRow(event.redacted(by: event.eventID, in: version)))
            } else {
                rows.delete(event, at: position, in: room)
            }
            if let indexed = rows.keys.timestamp(of: event, room.number, position) {
                rows.delete(indexed)
                if position >= end { early.positions.append(position) }
                early.reached = event.originServerTimestamp
            }
            if event.relation != nil { try rows.unrelate(at: position, in: room) }
            byteCount += event.sizeHint
        }
        head.expiredEnd = max(head.expiredEnd, end)
        if !early.positions.isEmpty {
            rows.putBlind(rows.keys.earlyExpiry(room.number, place.index), early)
            head.lastEarlyExpiry = place.index
        }
        if byteCount > 0 {
            // Unread counts change without a new event, as they do after a receipt.
            head.lastReceipt = place.index
            head.lastExpiry = place.index
            rows.notify(.redaction(roomID: roomID, index: place.index))
            rows.notify(.receipts(roomID: roomID, index: place.index, readers: []))
            try rows.noteExpired(bytes: byteCount)
        }
        rows.setHead(room.number, head)
    }
}
