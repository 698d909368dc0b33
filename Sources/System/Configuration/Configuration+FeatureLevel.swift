package import Primitives

extension Configuration {
    /// Returns the paths of the settings that differ from their defaults, although a feature level
    /// above `level` introduced them.
    package func settingsRefused(at level: FeatureLevel) -> [String] {
        let defaults = Configuration()
        return ConfigurationSchema.settings.values
            .filter { $0.isRefused(at: level, in: self, defaults: defaults) }.map(\.path).sorted()
            + ConfigurationSchema.lists.flatMap { list in
                list.refusedKeys(self, level).map { "\(list.name).\($0)" }
            }
    }
}
