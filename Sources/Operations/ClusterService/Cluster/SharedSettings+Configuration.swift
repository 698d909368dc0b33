import ClusterReports
import Configuration
import Homeserver
import Primitives

/// Extracts the settings that a node sends to its peers from its configuration.
extension SharedSettings {
    private static let defaults = SharedSettings(Configuration())
    /// The name of an additional value, which lists the policies that the node locks.
    static let locksName: ByteString = "locked_policies"
    /// The name of an additional value from release 0.10.0. It lists the settings that have their
    /// defaults, but are sent with the default of an earlier release.
    private static let replacedName: ByteString = "former_defaults"

    init(_ configuration: Configuration) {
        let values = configuration.displayedSettings.map { (ByteString($0), $1) }
        self.init(Dictionary(uniqueKeysWithValues: values))
        let locked = Policy.allCases.filter(configuration.locks).map(\.rawValue)
        if !locked.isEmpty { self.values[Self.locksName] = locked.joined(separator: " ") }
    }

    /// The actual settings of the peer that sent these.
    var withoutFormerDefaults: SharedSettings {
        var actual = self
        let names = actual.values.removeValue(forKey: Self.replacedName) ?? ""
        for name in names.split(separator: " ") { actual.values[ByteString(String(name))] = nil }
        return actual
    }

    /// Returns whether the node ignores the stored value of a policy.
    func locks(_ policy: Policy) -> Bool {
        values[Self.locksName]?.split(separator: " ").contains(policy.rawValue[...]) == true
    }

    /// Returns a value for display. A release that lacks a setting counts as using its default.
    func value(of name: ByteString) -> String {
        values[name] ?? Self.defaults.values[name] ?? "not set"
    }
}
