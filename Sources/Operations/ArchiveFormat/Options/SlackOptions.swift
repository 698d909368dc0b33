package import ArgumentParser

/// The options of `warbler import slack`.
package struct SlackOptions: ConverterOptions {
    package static let command = CommandConfiguration(
        commandName: "slack",
        abstract: "Import the users, channels and messages of a Slack export.",
        discussion: "See `warbler guide ImportAndExport#import-from-slack`."
    )

    @Option(help: ArgumentHelp("The export, as a zip file or a directory.", valueName: "path"))
    package var from: String

    @Option(help: .userMap(source: "the Slack member ID"))
    package var userMap: String?

    @Option(
        help: ArgumentHelp(
            "The directory for the files that users have shared.",
            valueName: "directory"
        )
    )
    package var files: String?

    @Flag(help: "Download the files that `--files` does not contain yet from Slack.")
    package var download = false

    @Option(
        help: ArgumentHelp(
            "A server from which files may be downloaded. Repeat the option for several servers.",
            valueName: "url"
        )
    )
    package var fileOrigin = ["https://files.slack.com", "https://files-origin.slack.com"]

    @Option(
        help: ArgumentHelp("The name of the space that contains the channels.", valueName: "name")
    )
    package var spaceName = "Slack"

    package init() {}

    package func validate() throws {
        guard files != nil || !download else {
            throw ValidationError("--download needs a directory. Add --files.")
        }
    }

    package var arguments: [String] {
        var arguments = ["--from=\(from)", "--space-name=\(spaceName)"]
        if let userMap { arguments.append("--user-map=\(userMap)") }
        if let files { arguments.append("--files=\(files)") }
        if download { arguments.append("--download") }
        return arguments + fileOrigin.map { "--file-origin=\($0)" }
    }
}

extension ArgumentHelp {
    static func userMap(source: String) -> ArgumentHelp {
        ArgumentHelp(
            "A CSV file with the column `source` (\(source)), and any of the columns `username`, "
                + "`email`, `sso_provider` and `sso_id`.",
            valueName: "file"
        )
    }
}
