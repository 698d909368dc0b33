import Primitives

/// The schema of all settings, in the order of the generated file.
///
/// `warblerd --print-default-config` prints the documentation. Each setting's unit appears in its
/// name or its documentation.
package enum ConfigurationSchema {
    /// A top-level section of the file and its settings.
    package struct Section: Sendable {
        package let name: String
        package let documentation: String
        package let settings: [Setting<Configuration>]
    }

    /// The documented sections.
    package static let sections: [Section] =
        ordered + declaredSections.filter { !(ordered + [testing]).map(\.name).contains($0.name) }

    /// The order of the sections in the file. A section that is not listed follows them.
    private static let ordered = [
        server, branding, webClient, permissions, network, outbound, push, data, keys, partitions,
        cluster, storage, login, passwords, ldap, audit, approvals, detection, email, alerts,
        limits, rateLimits, calls, media, search, mcp, logging, metrics, admin,
    ]

    /// The documented sections and the hidden `testing` section.
    static let allSections = sections + [testing]

    package static let settings: [String: Setting<Configuration>] = Dictionary(
        uniqueKeysWithValues: allSections.flatMap(\.settings).map { ($0.path, $0) }
    )

    /// The sections that are lists of entries.
    package static let lists: [ListSection] = [listeners, openIDProviders]

    private static let listeners = ListSection(
        "listen",
        after: "server",
        \.listen,
        of: Configuration.Listener(),
        isEmptyAllowed: false,
        """
        The addresses on which this node accepts client connections. At least one entry is
        required. Plain HTTP is allowed only on loopback addresses. Any other address
        requires either a TLS certificate and key, or `behind_proxy: true`.
        """,
        listenSettings
    )
}

extension ConfigurationSchema {
    static func checkListenerAddress(_ text: String) throws(SettingProblem) {
        guard text == "localhost" || IPAddress(host: text) != nil else {
            throw SettingProblem(
                message: "must be an IP address or localhost, not \"\(text)\""
            )
        }
    }
}
