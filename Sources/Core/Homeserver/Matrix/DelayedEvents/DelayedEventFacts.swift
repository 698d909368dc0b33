extension DelayedEventScheduled {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.put(rows.keys.delayedEvent(id), row)
        rows.notify(.delayedEvent(id, row.timing))
    }
}

extension DelayedEventRestarted {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        guard var row = try rows[rows.keys.delayedEvent(id)] else { return }
        row.timing.runningSince = time
        rows.put(rows.keys.delayedEvent(id), row)
        rows.notify(.delayedEvent(id, row.timing))
    }
}

extension DelayedEventRemoved {
    package var restoreRule: RestoreRule { .keepLatest(.delayedEvent(id.userID, id.number)) }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        guard let row = try rows[rows.keys.delayedEvent(id)] else { return }
        rows.delete(rows.keys.delayedEvent(id))
        // The expiry of the room's events does not reach the copies in this partition's log.
        try rows.noteExpired(bytes: row.ciphertext.count)
        rows.notify(.delayedEvent(id, nil))
    }
}
