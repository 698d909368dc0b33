extension Configuration {
    /// The commented file that `warblerd --print-default-configuration` prints. Reading it back
    /// gives the defaults.
    package static var defaultText: String { Configuration().text(commented: true) }

    /// What stands in the file, secrets too: whoever changes another line keeps them.
    package var fileText: String { Secret.$isWritten.withValue(true) { text(commented: true) } }

    /// This configuration as a file, secrets masked.
    package func text(commented: Bool) -> String {
        // A token that was read from its file belongs there, not here.
        var shown = self
        if server.registrationTokenFile != nil { shown.server.registrationToken = nil }
        if calls.turnSecretFile != nil { shown.calls.turnSecret = nil }
        for index in openIDProviders.indices where openIDProviders[index].clientSecretFile != nil {
            shown.openIDProviders[index].clientSecret = nil
        }
        if ldap.bindPasswordFile != nil { shown.ldap.bindPassword = nil }
        var lines: [String] = []
        if commented {
            lines += ListSection.comment(
                """
                Configuration of a Warbler node. Every value shown is the default: keep only what
                you change, if you like. Any key can also be set by an environment variable:
                WARBLER_SECTION__KEY, such as WARBLER_SERVER__NAME or WARBLER_LISTEN__0__PORT.
                Sizes may be written as 65536, 64 KiB, 1 MiB or 2 GiB.
                Check a change with: warbler config check --config FILE
                """,
                indent: ""
            )
        }
        let sections =
            testing == Testing() ? ConfigurationSchema.sections : ConfigurationSchema.allSections
        for section in sections {
            if !lines.isEmpty { lines.append("") }
            if commented { lines += ListSection.comment(section.documentation, indent: "") }
            lines.append("\(section.name):")
            for setting in section.settings {
                if commented { lines += ListSection.comment(setting.documentation, indent: "  ") }
                let key = setting.path.dropFirst(section.name.count + 1)
                lines.append("  \(key): \(setting.show(shown))")
            }
            for list in ConfigurationSchema.lists where list.follows == section.name {
                lines.append("")
                lines += list.lines(shown, commented: commented)
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }
}
