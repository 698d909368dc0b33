extension ConfigurationSchema {
    /// The keys that determine where clients send their credentials.
    private static let reservedWellKnownKeys = [
        "m.homeserver", "m.authentication", "org.matrix.msc2965.authentication",
    ]

    static let wellKnown = Setting<Configuration>(
        path: "server.well_known",
        documentation: """
            Extra keys for /.well-known/matrix/client, which is public, as a YAML or JSON mapping
            of at most 8 KiB. The keys that the server writes take precedence. Example:
            {"m.tile_server": {"map_style_url": "https://maps.example.org/style.json"}}
            """
    ) { root, raw throws(SettingProblem) in
        let text: String
        switch raw {
        case .null:
            root.server.wellKnown = nil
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
        root.server.wellKnown = node.json
    } show: {
        $0.server.wellKnown ?? "null"
    }
}
