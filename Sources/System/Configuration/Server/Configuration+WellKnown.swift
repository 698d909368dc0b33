/// The keys that determine where clients send their credentials.
private let reservedWellKnownKeys = [
    "m.homeserver", "m.authentication", "org.matrix.msc2965.authentication",
]

extension Setting {
    static func wellKnown(
        _ path: String,
        _ field: Field<String?>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            let text: String
            switch raw {
            case .null:
                root[keyPath: field] = nil
                return
            case .scalar(let given), .mapping(let given): text = given
            case .list: text = ""
            }
            guard let node = try? YAMLNode.parse(text), let keys = node.mapping?.map(\.key.string),
                node.json.utf8.count <= Policy.valueBytesMax
            else { throw SettingProblem(message: "must be a JSON object of at most 8 KiB") }
            if let key = reservedWellKnownKeys.first(where: { keys.contains($0) }) {
                throw SettingProblem(message: "must not contain \(key)")
            }
            root[keyPath: field] = node.json
        } show: {
            $0[keyPath: field] ?? "null"
        }
    }
}
