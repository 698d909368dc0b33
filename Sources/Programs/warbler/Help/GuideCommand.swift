import AdminProtocol
import ArgumentParser

/// The `warbler guide` command.
struct GuideCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "guide",
        abstract: "Print a page of the manual, or search the manual.",
        discussion: """
            If no page has the given name, the command searches all titles, headings and text. It \
            prints the best section and lists other matches. The command needs neither a running \
            node nor Internet access. The admin console shows the same pages under Help.
            """
    )

    @Argument(
        help: ArgumentHelp(
            """
            A page such as BackUp, a section such as Runbook#warblernodedown, or words to search \
            for. Omit them to print the index.
            """,
            valueName: "word"
        )
    ) var words: [String] = []

    func run() throws {
        let found: GuideLookup
        do throws(AdminFailure) {
            found = try GuideLookup(words.isEmpty ? "README" : words.joined(separator: " "))
        } catch {
            throw Outcome.fail(error.message, Outcome.refused)
        }
        Terminal.show(found.markdown)
        guard let best = found.matches.first else { return }
        Terminal.show("\nThis text is from `warbler guide \(best.reference)`.")
        if found.matches.count > 1 { Terminal.show("Other matches:") }
        for match in found.matches.dropFirst() {
            Terminal.show("  warbler guide \(match.reference)")
        }
    }
}
