import Configuration
import Homeserver
import Partitions
import Primitives

extension SharedSettings {
    init(_ configuration: Configuration) {
        let values = configuration.shared.map { (ByteString($0), $1) }
        self.init(Dictionary(uniqueKeysWithValues: values))
    }
}
