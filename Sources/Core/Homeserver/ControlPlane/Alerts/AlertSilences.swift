import MatrixModel
package import Primitives
package import Projections

extension AlertSilences {
    package static let countMax = 100
    package static let millisecondsMax = 30 * millisecondsPerDay

    /// Returns the time until which an alert is silenced, or nil if it is not silenced at `now`.
    package func end(for key: AlertKey, at now: WallTime) -> WallTime? {
        [ends[key], ends[AlertKey(key.kind)]].compactMap { $0 }.filter { $0 > now }.max()
    }
}

extension AlertSilencesSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.alertSilences, silences)
    }
}

extension SilenceAlert {
    package var requiredLevel: FeatureLevel { key.kind.requiredLevel }
    package var scopes: [ByteString] { ["alerts"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard milliseconds <= AlertSilences.millisecondsMax else {
            return .rejected(.invalidParam("A silence can last at most 30 days."))
        }
        guard key.target.raw.utf8.count <= AlertKey.targetBytesMax else {
            return .rejected(.invalidParam("The target of a silence can have at most 512 bytes."))
        }
        var ends = try decider.rows.alertSilences().ends.filter { $0.value > context.now }
        guard milliseconds > 0 || ends[key] != nil else {
            return .rejected(
                .notFound("No such silence exists. Run `warbler alert list` to see the silences.")
            )
        }
        ends[key] = milliseconds > 0 ? context.now.adding(milliseconds: milliseconds) : nil
        guard ends.count <= AlertSilences.countMax else {
            return .rejected(
                .invalidParam("There are already 100 silences. End one of them first.")
            )
        }
        return .append([.alertSilencesSet(AlertSilencesSet(AlertSilences(ends)))], .done)
    }
}

extension StateKeys {
    var alertSilences: RowKey<AlertSilences> { RowKey(key(.alertSilences)) }
}

extension StateReader {
    /// Returns the silences, including expired ones. Call it on the control partition.
    package func alertSilences() throws -> AlertSilences {
        try self[keys.alertSilences] ?? AlertSilences()
    }
}
