package import Primitives

/// The unparsed value of one key, from the file, an environment variable or a flag.
enum RawValue: Sendable, Equatable {
    case null
    case scalar(String)
    case list([RawValue])
    case mapping(json: String)

    var kind: String {
        switch self {
        case .null: "null"
        case .scalar(let text): "\"\(text)\""
        case .list: "a list"
        case .mapping: "a mapping"
        }
    }
}

/// An invalid value for a setting. The message completes a sentence that begins with the key's
/// name.
struct SettingProblem: Error {
    let message: String
}

/// The definition of one configuration key: its parser, its YAML formatter and its documentation.
package struct Setting<Root: Sendable>: Sendable {
    /// The dotted key, such as `server.name`. In a list entry it is the key alone.
    package let path: String
    package let documentation: String
    /// The feature level that introduced the setting. Below that level, it must keep its default.
    package internal(set) var introduced = FeatureLevel.lowest
    let apply: @Sendable (inout Root, RawValue) throws(SettingProblem) -> Void
    package let show: @Sendable (Root) -> String

    typealias Field<Value> = any WritableKeyPath<Root, Value> & Sendable

    /// Returns the setting with the feature level that introduced it.
    func since(_ level: FeatureLevel) -> Setting {
        var setting = self
        setting.introduced = level
        return setting
    }

    /// Returns whether the setting needs a level above `level` for its value in `root`.
    func isRefused(at level: FeatureLevel, in root: Root, defaults: Root) -> Bool {
        introduced > level && show(root) != show(defaults)
    }

    static func integer(
        _ path: String,
        _ field: Field<Int>,
        _ range: ClosedRange<Int>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            root[keyPath: field] = try parseInteger(raw, in: range)
        } show: {
            String($0[keyPath: field])
        }
    }

    /// Returns a setting whose default depends on other circumstances, which null stands for.
    static func optionalInteger(
        _ path: String,
        _ field: Field<Int?>,
        _ range: ClosedRange<Int>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            root[keyPath: field] = raw == .null ? nil : try parseInteger(raw, in: range)
        } show: {
            $0[keyPath: field].map { String($0) } ?? "null"
        }
    }

    private static func parseInteger(
        _ raw: RawValue,
        in range: ClosedRange<Int>
    ) throws(SettingProblem) -> Int {
        let text = try scalar(raw, wanted: "an integer")
        guard let number = Int(text.filter { $0 != "_" }) else {
            throw SettingProblem(message: "must be an integer, not \"\(text)\"")
        }
        return try checked(number, range) { String($0) }
    }

    static func bytes(
        _ path: String,
        _ field: Field<Int>,
        _ range: ClosedRange<Int>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            root[keyPath: field] = try parseBytes(raw, in: range)
        } show: {
            ByteCount.text($0[keyPath: field])
        }
    }

    /// Returns a setting like `optionalInteger` for a size.
    static func optionalBytes(
        _ path: String,
        _ field: Field<Int?>,
        _ range: ClosedRange<Int>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            root[keyPath: field] = raw == .null ? nil : try parseBytes(raw, in: range)
        } show: {
            $0[keyPath: field].map(ByteCount.text) ?? "null"
        }
    }

    private static func parseBytes(
        _ raw: RawValue,
        in range: ClosedRange<Int>
    ) throws(SettingProblem) -> Int {
        let text = try scalar(raw, wanted: "a size")
        guard let count = ByteCount.parse(text) else {
            throw SettingProblem(
                message: "must be a size such as 65536, 64 KiB, 1 MiB or 2 GiB, not \"\(text)\""
            )
        }
        return try checked(count, range, ByteCount.text)
    }

    static func number(
        _ path: String,
        _ field: Field<Double>,
        _ range: ClosedRange<Double>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            let text = try scalar(raw, wanted: "a number")
            guard let number = Double(text), number.isFinite else {
                throw SettingProblem(message: "must be a number, not \"\(text)\"")
            }
            root[keyPath: field] = try checked(number, range, shortText)
        } show: {
            shortText($0[keyPath: field])
        }
    }

    static func flag(_ path: String, _ field: Field<Bool>, _ documentation: String) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            let text = try scalar(raw, wanted: "true or false")
            switch text.lowercased() {
            case "true", "yes", "on": root[keyPath: field] = true
            case "false", "no", "off": root[keyPath: field] = false
            default: throw SettingProblem(message: "must be true or false, not \"\(text)\"")
            }
        } show: {
            $0[keyPath: field] ? "true" : "false"
        }
    }

    static func text(
        _ path: String,
        _ field: Field<String>,
        _ documentation: String,
        check: @escaping @Sendable (String) throws(SettingProblem) -> Void = { _ in }
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            let text = try scalar(raw, wanted: "a string")
            guard !text.isEmpty else { throw SettingProblem(message: "must not be empty") }
            try check(text)
            root[keyPath: field] = text
        } show: {
            quoted($0[keyPath: field])
        }
    }

    static func optionalText(
        _ path: String,
        _ field: Field<String?>,
        _ documentation: String,
        check: @escaping @Sendable (String) throws(SettingProblem) -> Void = { _ in }
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            if raw == .null {
                root[keyPath: field] = nil
                return
            }
            let text = try scalar(raw, wanted: "a string")
            guard !text.isEmpty else { throw SettingProblem(message: "must not be empty") }
            try check(text)
            root[keyPath: field] = text
        } show: {
            $0[keyPath: field].map { quoted($0) } ?? "null"
        }
    }

    /// Returns a setting whose value is masked except in the file itself, because the effective
    /// configuration can be printed.
    static func secret(
        _ path: String,
        _ field: Field<Secret?>,
        _ documentation: String,
        check: @escaping @Sendable (String) throws(SettingProblem) -> Void = { _ in }
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            if raw == .null {
                root[keyPath: field] = nil
                return
            }
            let text = try scalar(raw, wanted: "a string")
            guard !text.isEmpty else { throw SettingProblem(message: "must not be empty") }
            try check(text)
            root[keyPath: field] = Secret(text)
        } show: {
            guard let secret = $0[keyPath: field] else { return "null" }
            return Secret.isRevealed ? quoted(secret.revealed) : "\"[hidden]\""
        }
    }

    static func choice<Value>(
        _ path: String,
        _ field: Field<Value>,
        _ documentation: String
    ) -> Setting where Value: RawRepresentable<String> & CaseIterable & Sendable {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            let names = Value.allCases.map(\.rawValue)
            let text = try scalar(raw, wanted: "one of \(names.joined(separator: ", "))")
            guard let value = Value(rawValue: text) else {
                throw SettingProblem(
                    message: "must be one of \(names.joined(separator: ", ")), not \"\(text)\""
                )
            }
            root[keyPath: field] = value
        } show: {
            let text = $0[keyPath: field].rawValue
            // Other YAML parsers would read unquoted `11` and `off` as a number and a Boolean.
            return text == "off" || text.allSatisfy(\.isNumber) ? quoted(text) : text
        }
    }

    static func texts(
        _ path: String,
        _ field: Field<[String]>,
        _ documentation: String,
        check: @escaping @Sendable (String) throws(SettingProblem) -> Void = { _ in }
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            let items = try scalars(raw)
            for item in items { try check(item) }
            root[keyPath: field] = items
        } show: {
            "[" + $0[keyPath: field].map(quoted).joined(separator: ", ") + "]"
        }
    }

    static func ranges(
        _ path: String,
        _ field: Field<[IPNetwork]>,
        _ documentation: String,
        countMax: Int = .max
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            var ranges: [IPNetwork] = []
            for text in try scalars(raw) {
                guard !IPNetwork.hasHostBits(text) else {
                    throw SettingProblem(
                        message:
                            "contains \"\(text)\", which has host bits set. Use the network "
                            + "address, or omit the prefix length to specify a single host."
                    )
                }
                guard let range = IPNetwork(text) else {
                    throw SettingProblem(
                        message:
                            "contains \"\(text)\", which is not a valid IP address or CIDR range"
                    )
                }
                ranges.append(range)
            }
            guard ranges.count <= countMax else {
                throw SettingProblem(message: "must have at most \(countMax) entries")
            }
            root[keyPath: field] = ranges
        } show: {
            let ranges = $0[keyPath: field].map { quoted($0.description) }
            return "[" + ranges.joined(separator: ", ") + "]"
        }
    }
}

private func scalar(_ raw: RawValue, wanted: String) throws(SettingProblem) -> String {
    guard case .scalar(let text) = raw else {
        throw SettingProblem(message: "must be \(wanted), not \(raw.kind)")
    }
    return text
}

/// Returns the items of a list. An environment variable or a command-line option supplies a list as
/// one string, either in YAML brackets or separated by commas.
func scalars(_ raw: RawValue) throws(SettingProblem) -> [String] {
    switch raw {
    case .null: return []
    case .scalar(let text) where text.hasPrefix("["):
        guard let list = parseList(text) else {
            throw SettingProblem(message: #"must be a list such as ["first", "second"]"#)
        }
        return try scalars(list)
    case .scalar(let text):
        return text.split(separator: ",").map { trimmed($0) }.filter { !$0.isEmpty }
    case .list(let items):
        var texts: [String] = []
        for item in items { texts.append(try scalar(item, wanted: "a list of strings")) }
        return texts
    case .mapping: throw SettingProblem(message: "must be a list, not a mapping")
    }
}

private func trimmed(_ text: Substring) -> String {
    var text = text
    while text.first == " " { text.removeFirst() }
    while text.last == " " { text.removeLast() }
    return String(text)
}

private func checked<Value: Comparable>(
    _ value: Value,
    _ range: ClosedRange<Value>,
    _ show: (Value) -> String
) throws(SettingProblem) -> Value {
    guard range.contains(value) else {
        throw SettingProblem(
            message: "must be between \(show(range.lowerBound)) and \(show(range.upperBound)), "
                + "not \(show(value))"
        )
    }
    return value
}

/// Returns `text` as a double-quoted YAML string.
func quoted(_ text: String) -> String {
    var result = "\""
    for scalar in text.unicodeScalars {
        switch scalar {
        case "\"": result += "\\\""
        case "\\": result += "\\\\"
        case "\n": result += "\\n"
        case "\t": result += "\\t"
        case _ where scalar.isUnprintable:
            result += "\\u\(("000" + String(scalar.value, radix: 16)).suffix(4))"
        default: result.unicodeScalars.append(scalar)
        }
    }
    return result + "\""
}

extension Unicode.Scalar {
    /// Whether YAML rejects the character, or changes it unless it is escaped.
    var isUnprintable: Bool {
        switch value {
        case ..<0x20, 0x7F...0x9F, 0x2028, 0x2029, 0xFFFE, 0xFFFF: true
        default: false
        }
    }
}
