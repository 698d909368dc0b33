import ClusterReports
import Configuration
import Homeserver
import Primitives

/// Extracts the settings that a node sends to its peers from its configuration.
extension SharedSettings {
    private static let defaults = SharedSettings(Configuration())
    /// The name of an additional value, which lists the policies that the node locks.
    static let locksName: ByteString = "locked_policies"
    /// The defaults of release 0.9.0 that have changed. That release warns about any other value.
    private static let formerDefaults: [ByteString: String] = [
        "limits.connections": "20000", "limits.connections_per_trusted_address": "20000",
        "passwords.max_concurrent_hashes": "2", "server.default_room_version": #""11""#,
    ]
    /// The name of an additional value, which lists the settings that are sent as former defaults.
    private static let replacedName: ByteString = "former_defaults"

    init(_ configuration: Configuration) {
        let values = configuration.displayedSettings.map { (ByteString($0), $1) }
        self.init(Dictionary(uniqueKeysWithValues: values))
        let locked = Policy.allCases.filter(configuration.locks).map(\.rawValue)
        if !locked.isEmpty { self.values[Self.locksName] = locked.joined(separator: " ") }
    }

    /// The settings as they are sent, in which release 0.9.0 recognises every default.
    var withFormerDefaults: SharedSettings {
        let former = Self.formerDefaults.filter { values[$0.key] == Self.defaults.values[$0.key] }
        var sent = SharedSettings(values.merging(former) { $1 })
        sent.values[Self.replacedName] = former.keys.map(\.raw).sorted().joined(separator: " ")
        return sent
    }

    /// The actual settings of the peer that sent these. A default of release 0.9.0 counts as the
    /// current default if this node, whose settings are `own`, uses the default too.
    func withoutFormerDefaults(comparedWith own: SharedSettings) -> SharedSettings {
        var actual = self
        guard let names = actual.values.removeValue(forKey: Self.replacedName) else {
            for (name, former) in Self.formerDefaults
            where values[name] == former && own.values[name] == Self.defaults.values[name] {
                actual.values[name] = nil
            }
            return actual
        }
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
