/// The two settings of each rate limit.
extension ConfigurationSchema {
    private static func rate(
        _ name: String,
        _ field: Setting<Configuration>.Field<Configuration.Rate>,
        _ documentation: String
    ) -> [Setting<Configuration>] {
        [
            Setting(
                path: "rate_limits.\(name)_per_second",
                documentation: documentation
            ) { root, raw throws(SettingProblem) in
                try Setting<Configuration.Rate>.number("", \.perSecond, 0.001...1e9, "")
                    .apply(&root[keyPath: field], raw)
            } show: {
                shortText($0[keyPath: field].perSecond)
            },
            Setting(
                path: "rate_limits.\(name)_burst",
                documentation: "The number of requests allowed at once under `\(name)_per_second`."
            ) { root, raw throws(SettingProblem) in
                try Setting<Configuration.Rate>.integer("", \.burst, 1...1_000_000_000, "")
                    .apply(&root[keyPath: field], raw)
            } show: {
                String($0[keyPath: field].burst)
            },
        ]
    }

    static let rates = Configuration.RateLimits.kinds.flatMap { kind in
        rate(kind.name, \.rateLimits[kind.name], kind.documentation)
    }
}
