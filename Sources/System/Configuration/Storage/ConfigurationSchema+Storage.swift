extension ConfigurationSchema {
    static func checkMediaPreviewLanguages(_ text: String) throws(SettingProblem) {
        guard text.utf8.count <= 255,
            text.allSatisfy({
                $0.isASCII && ($0.isLetter || $0.isNumber) || "-*,;=. ".contains($0)
            })
        else {
            throw SettingProblem(message: "must list language tags, as in \"de, en;q=0.5\"")
        }
    }
}
