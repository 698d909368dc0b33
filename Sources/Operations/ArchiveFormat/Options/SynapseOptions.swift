package import ArgumentParser

/// The options of `warbler import synapse`.
package struct SynapseOptions: ConverterOptions {
    package static let command = CommandConfiguration(
        commandName: "synapse",
        abstract: "Import the accounts, sessions, rooms and files of a Synapse server.",
        discussion: """
            The command reads Synapse's database and media store, and changes neither. Synapse must \
            be stopped, except for a check or a rehearsal. See \
            `warbler guide ImportAndExport#import-from-synapse`.
            """
    )

    @Option(
        help: ArgumentHelp(
            "Synapse's homeserver.yaml, or a directory such as conf.d. Repeat the option for each "
                + "--config-path of Synapse, in the same order.",
            valueName: "path"
        )
    )
    package var from: [String]

    @Flag(help: "Remove the users of other servers from all rooms, and keep their messages.")
    package var detachRemoteUsers = false

    @Option(
        help: ArgumentHelp(
            "A CSV file with the columns user_id, provider and subject. It replaces the single "
                + "sign-on links of the listed users.",
            valueName: "file"
        )
    )
    package var identities: String?

    package init() {}

    package var arguments: [String] {
        from.map { "--from=\($0)" } + (detachRemoteUsers ? ["--detach-remote-users"] : [])
            + (identities.map { ["--identities=\($0)"] } ?? [])
    }
}
