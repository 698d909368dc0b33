import Primitives

/// A section of the file that is a list of entries with the same keys.
package struct ListSection: Sendable {
    package let name: String
    /// The name of the section that precedes this one in the file.
    package let follows: String
    package let documentation: String
    package let keys: [String]
    let isEmptyAllowed: Bool
    let count: @Sendable (Configuration) -> Int
    let clear: @Sendable (inout Configuration) -> Void
    let append: @Sendable (inout Configuration) -> Void
    /// Sets a value, given the index of the entry and the index of the key.
    let apply: @Sendable (inout Configuration, Int, Int, RawValue) throws(SettingProblem) -> Void
    let show: @Sendable (Configuration, Int, Int) -> String
    /// Returns the keys whose value in some entry needs a feature level above the given one.
    let refusedKeys: @Sendable (Configuration, FeatureLevel) -> [String]
    /// The description of each key, in the order of `keys`.
    package let keyDocumentation: [String]
    /// The default of each key as YAML, in the order of `keys`.
    package let defaultValues: [String]

    init<Entry: Sendable>(
        _ name: String,
        after section: String,
        _ field: any WritableKeyPath<Configuration, [Entry]> & Sendable,
        of empty: Entry,
        isEmptyAllowed: Bool = true,
        _ documentation: String,
        _ settings: [Setting<Entry>]
    ) {
        self.name = name
        follows = section
        self.documentation = documentation
        self.isEmptyAllowed = isEmptyAllowed
        keys = settings.map(\.path)
        keyDocumentation = settings.map(\.documentation)
        defaultValues = settings.map { $0.show(empty) }
        count = { $0[keyPath: field].count }
        clear = { $0[keyPath: field] = [] }
        append = { $0[keyPath: field].append(empty) }
        apply = { configuration, entry, key, value throws(SettingProblem) in
            try settings[key].apply(&configuration[keyPath: field][entry], value)
        }
        show = { settings[$2].show($0[keyPath: field][$1]) }
        refusedKeys = { configuration, level in
            settings.filter { setting in
                configuration[keyPath: field].contains {
                    setting.isRefused(at: level, in: $0, defaults: empty)
                }
            }.map(\.path)
        }
    }

    /// Returns the section as lines of YAML. See `Configuration.text` for the parameters.
    func lines(
        _ configuration: Configuration,
        commented: Bool,
        showsDefault: (String) -> Bool
    ) -> [String] {
        var lines = commented ? Self.comment(documentation, indent: "") : []
        let count = count(configuration)
        guard count > 0 else {
            if commented {
                lines += Self.comment(
                    "\nAn entry has these keys, shown with their defaults:",
                    indent: ""
                )
                for key in keys.indices {
                    lines += Self.comment(keyDocumentation[key], indent: "#    ")
                    lines.append("#  \(key == 0 ? "-" : " ") \(keys[key]): \(defaultValues[key])")
                }
            }
            return lines + ["\(name): []"]
        }
        lines.append("\(name):")
        for entry in 0..<count {
            for key in keys.indices {
                let value = show(configuration, entry, key)
                guard
                    key == 0 || value != defaultValues[key] || showsDefault("\(name).\(keys[key])")
                else { continue }
                if commented { lines += Self.comment(keyDocumentation[key], indent: "    ") }
                let dash = key == 0 ? "  - " : "    "
                lines.append("\(dash)\(keys[key]): \(value)")
            }
        }
        return lines
    }

    static func comment(_ text: String, indent: String) -> [String] {
        guard !text.isEmpty else { return [] }
        return text.split(separator: "\n", omittingEmptySubsequences: false)
            .map { $0.isEmpty ? "\(indent)#" : "\(indent)# \($0)" }
    }
}
