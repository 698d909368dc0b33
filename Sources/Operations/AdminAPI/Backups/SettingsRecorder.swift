import Commands
package import Configuration
package import GatewayCore
import Homeserver
import MultiRaft
package import NodeStorage
package import Platform
import Primitives

/// Keeps the security settings of the control partition's leader in the log, and so in the backup.
package enum SettingsRecorder {
    package static func job(
        _ node: RocksNode,
        _ gateway: Gateway,
        _ configuration: Configuration,
        _ leadership: Leadership
    ) -> Job {
        let row = RecordedSettingsRow(configuration.recordedSettings)
        return Job(
            "record-settings",
            every: .seconds(1),
            on: .leader { leadership.leads(.control) }
        ) { _ in
            guard node.featureLevel.recordsSettings,
                try node.view().reader(.control).recordedSettings() != row
            else { return }
            _ = try gateway.waiting {
                try await gateway.perform(.recordSettings(RecordSettings(row)), in: .control)
            }
        }
    }
}
