import MatrixModel
package import Primitives
package import Projections

/// The silences of built-in alerts. A reader compares their end times with its clock.
package struct AlertSilences: Row {
    package static let countMax = 100
    package static let millisecondsMax = 30 * millisecondsPerDay

    /// The end of each silence. A key with an empty target covers all alerts of its kind.
    package var ends: [AlertKey: WallTime]

    package init(_ ends: [AlertKey: WallTime] = [:]) { self.ends = ends }

    /// Returns the time until which an alert is silenced, or nil if it is not silenced at `now`.
    package func end(for key: AlertKey, at now: WallTime) -> WallTime? {
        [ends[key], ends[AlertKey(key.kind)]].compactMap { $0 }.filter { $0 > now }.max()
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(ends.count)
        for (key, end) in ends.sorted(by: { $0.key < $1.key }) {
            key.encode(into: &writer)
            writer.varint(end)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        ends = [:]
        for _ in 0..<(try reader.count(limit: Self.countMax)) {
            let key = try AlertKey(from: &reader)
            ends[key] = try reader.wallTime()
        }
    }
}

/// A fact that replaces all silences.
package struct AlertSilencesSet: FactPayload {
    package static var kind: UInt8 { 186 }
    package var restoreRule: RestoreRule { .undo }
    package var silences: AlertSilences

    package init(_ silences: AlertSilences) { self.silences = silences }

    package func encode(into writer: inout ByteWriter) { silences.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        silences = try AlertSilences(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.alertSilences, silences)
    }
}

/// A command that starts, changes or ends one silence. It also deletes expired silences.
package struct SilenceAlert: CommandPayload {
    package var key: AlertKey
    /// The duration from now. Zero ends the silence.
    package var milliseconds: UInt64

    package init(_ key: AlertKey, milliseconds: UInt64) {
        self.key = key
        self.milliseconds = milliseconds
    }

    package static var kind: UInt8 { 186 }

    package func encode(into writer: inout ByteWriter) {
        key.encode(into: &writer)
        writer.varint(milliseconds)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        key = try AlertKey(from: &reader)
        milliseconds = try reader.varint()
    }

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
