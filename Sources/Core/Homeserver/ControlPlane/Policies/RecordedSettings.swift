package import Primitives
package import Projections

extension SettingsRecorded {
    package var restoreRule: RestoreRule { .narrowSettings(row) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.recordedSettings, row)
    }
}

extension RecordSettings {
    package var scopes: [ByteString] { ["policies"] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        .append([.settingsRecorded(SettingsRecorded(row))], .done)
    }
}

extension StateKeys {
    var recordedSettings: RowKey<RecordedSettingsRow> { RowKey(key(.recordedSettings)) }
}

extension StateReader {
    /// Returns the settings that the backup contains. Call it on the control partition.
    package func recordedSettings() throws -> RecordedSettingsRow? {
        try self[keys.recordedSettings]
    }
}
