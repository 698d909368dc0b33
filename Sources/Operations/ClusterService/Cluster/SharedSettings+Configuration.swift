import ClusterReports
import Configuration
import Homeserver
import Primitives

/// Extracts the settings that a node sends to its peers from its configuration.
extension SharedSettings {
    private static let defaults = SharedSettings(Configuration())

    init(_ configuration: Configuration) {
        let values = configuration.displayedSettings.map { (ByteString($0), $1) }
        self.init(Dictionary(uniqueKeysWithValues: values))
    }

    /// Returns a value for display. A release that lacks a setting counts as using its default.
    func value(of name: ByteString) -> String {
        values[name] ?? Self.defaults.values[name] ?? "not set"
    }
}
