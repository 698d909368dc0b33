package import ArgumentParser

/// The options of `warbler import mattermost`.
package struct MattermostOptions: ConverterOptions {
    package static let command = CommandConfiguration(
        commandName: "mattermost",
        abstract: "Import the users, teams, channels and messages of a Mattermost bulk export.",
        discussion: "See `warbler guide ImportAndExport#import-from-mattermost`."
    )

    @Option(help: ArgumentHelp("The export, as a zip file or a directory.", valueName: "path"))
    package var from: String

    @Option(help: .userMap(source: "the Mattermost user name"))
    package var userMap: String?

    package init() {}

    package var arguments: [String] {
        ["--from=\(from)"] + (userMap.map { ["--user-map=\($0)"] } ?? [])
    }
}
