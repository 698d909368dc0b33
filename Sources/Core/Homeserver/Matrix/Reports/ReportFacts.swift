extension ContentReported {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.put(
            rows.keys.report(roomID, eventID, userID),
            ReportRow(index: place.index, reportedAt: reportedAt, sealedReason: sealedReason)
        )
    }
}

extension ReportClosed {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.delete(rows.keys.report(roomID, eventID, userID))
    }
}
