import AdminProtocol
import ArgumentParser

/// The `warbler guide` command.
struct GuideCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "guide",
        abstract: "Print a page of the documentation.",
        discussion: """
            This command needs neither a running node nor Internet access. The admin console shows \
            the same pages under Help.
            """
    )

    @Argument(
        help: """
            A name such as BackUp, a path from the index, or a section such as \
            Runbook#warblernodedown. Omit it to print the index.
            """
    ) var page: String?

    func run() throws {
        let (name, anchor) = Guide.split(page ?? "README")
        do throws(AdminFailure) {
            let guide = try Guide(named: name)
            Terminal.show(anchor.flatMap(guide.section) ?? guide.markdown)
        } catch {
            throw Outcome.fail(error.message, Outcome.refused)
        }
    }
}
