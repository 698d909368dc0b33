import ClusterReports
import Configuration
import Homeserver
import Primitives

/// Extracts the settings that a node sends to its peers from its configuration.
extension SharedSettings {
    /// The text that stands for a setting that a node does not have.
    static let missingValue = "not set"

    init(_ configuration: Configuration) {
        let values = configuration.displayedSettings.map { (ByteString($0), $1) }
        self.init(Dictionary(uniqueKeysWithValues: values))
    }
}
