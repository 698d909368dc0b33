import Primitives

extension ConfigurationSchema {
    static func checkLabel(_ text: String) throws(SettingProblem) {
        guard LocationLabel.isValid(text) else {
            throw SettingProblem(message: "must consist of \(LocationLabel.rule), not \"\(text)\"")
        }
    }
}

extension ConfigurationLoader {
    mutating func checkRegion() {
        guard configuration.cluster.zone != nil, configuration.cluster.region == nil else { return }
        addError(whereSet("cluster.zone"), "`cluster.zone` requires `cluster.region`")
    }
}
