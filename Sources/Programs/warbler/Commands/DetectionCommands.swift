import AdminProtocol
import ArgumentParser

/// The `warbler detection` command group.
struct DetectionCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "detection",
        abstract: "List and dismiss suspected attacks.",
        discussion: """
            The server detects password guessing and spraying, shared sessions, bulk reading, spam \
            and unusual admin commands. A detection ends one hour after its latest evidence, and \
            is deleted 30 days later. The `detection` section of the configuration selects the \
            response to each kind.
            """,
        subcommands: [DetectionList.self, DetectionDismiss.self]
    )
}

struct DetectionList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the open detections with their evidence, newest first."
    )

    @Flag(help: "Include the detections that have ended or were dismissed.") var all = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.detectionList, .init(all: all))
        node.show(response, asText: response.detections)
    }
}

struct DetectionDismiss: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dismiss",
        abstract: "Close a detection and lift its throttle.",
        discussion: """
            The same activity raises no new detection for up to one hour. A locked account stays \
            locked until you run `warbler user unlock`.
            """
    )

    @Argument(help: "The detection ID, as shown by `warbler detection list`.") var id: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(try node.call(\.detectionDismiss, .init(id: id)))
    }
}
