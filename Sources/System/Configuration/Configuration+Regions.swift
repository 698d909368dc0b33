import Primitives

extension ConfigurationSchema {
    /// The settings of the `cluster` section that state where the node runs.
    static let regionSettings: [Setting<Configuration>] = [
        label(
            "cluster.region",
            \.cluster.region,
            """
            The region in which this node runs, such as `eu`. The nodes of one region should be
            at most a few milliseconds apart. The name consists of up to 63 lowercase letters,
            digits, dots and hyphens. The node reports it to the cluster when it starts. Regions
            take effect when you set a policy with `warbler cluster placement`.
            """
        ),
        label(
            "cluster.zone",
            \.cluster.zone,
            """
            The zone of this node within `cluster.region`, such as `eu-1`. A zone is a group of
            machines that can fail together, for example a data centre. A placement policy spreads
            the voters of a region over its zones.
            """
        ),
    ]

    private static func label(
        _ path: String,
        _ field: Setting<Configuration>.Field<String?>,
        _ documentation: String
    ) -> Setting<Configuration> {
        .optionalText(path, field, documentation) { text throws(SettingProblem) in
            guard LocationLabel.isValid(text) else {
                throw SettingProblem(
                    message: "must consist of \(LocationLabel.rule), not \"\(text)\""
                )
            }
        }
    }
}

extension ConfigurationLoader {
    mutating func checkRegion() {
        guard configuration.cluster.zone != nil, configuration.cluster.region == nil else { return }
        addError(whereSet("cluster.zone"), "`cluster.zone` requires `cluster.region`")
    }
}
