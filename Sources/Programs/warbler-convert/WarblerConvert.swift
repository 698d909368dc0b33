import ArchiveFormat
import ArgumentParser
import Glibc
import SynapseImport
import TeamChatImport

/// The `warbler-convert` program. It is separate so that the server links no SQL or zip library.
@main
struct WarblerConvert: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "warbler-convert",
        abstract: "Convert the data of another chat server to a Warbler archive.",
        discussion:
            "The archive is written to standard output. `warbler import` runs this program.",
        subcommands: [
            Convert<SynapseConverter>.self, Convert<SlackConverter>.self,
            Convert<MattermostConverter>.self,
        ]
    )
}

private struct Convert<Source: Converter>: ParsableCommand {
    static var configuration: CommandConfiguration { Source.Options.command }

    @OptionGroup var options: Source.Options
    @OptionGroup var target: ConversionTarget

    func run() throws {
        guard isatty(STDOUT_FILENO) == 0 else {
            throw ValidationError("Redirect the output to a file, or use `warbler import`.")
        }
        guard (1...4_095).contains(target.partitions) else {
            throw ValidationError("--partitions must be from 1 to 4095.")
        }
        umask(0o077)
        try Source.convert(options, for: target, to: STDOUT_FILENO)
    }
}
