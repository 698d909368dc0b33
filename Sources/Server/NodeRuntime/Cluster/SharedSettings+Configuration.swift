import Configuration
import Homeserver
import Partitions
import Primitives

/// Extracts the settings that should be equal on all nodes from a node's configuration.
extension SharedSettings {
    init(_ configuration: Configuration) {
        let values = configuration.shared.map { (ByteString($0), $1) }
        self.init(Dictionary(uniqueKeysWithValues: values))
    }
}
