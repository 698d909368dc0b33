import Homeserver
import Primitives
import TestLiterals

/// Golden values for the settings that a backup contains.
enum GoldenRecordedSettings {
    static let row = RecordedSettingsRow(["c": "", "a": "b"])
    static let rowHex = "02" + "01610162" + "016300"
    static let fact = GoldenFact(
        fact: .settingsRecorded(SettingsRecorded(row)),
        hex: "f801\(rowHex)"
    )
    static let command = GoldenCommand(
        action: .recordSettings(RecordSettings(row)),
        hex: "f801\(rowHex)"
    )
}
