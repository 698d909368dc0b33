import AdminProtocol
import ArgumentParser

struct RetentionSet: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Set the default lifetime of messages, or the bounds for rooms.",
        discussion: """
            A lifetime is `forever`, or a number with one of the units s (seconds), m (minutes), \
            h (hours), d (days) and y (365 days). Options that you omit stay unchanged.

            A room can choose its own lifetime with `max_lifetime` in its `m.room.retention` state \
            event. That event has no effect until you set --room-min or --room-max. Shortening \
            it needs power level 100, and takes effect after 24 hours.

            If the change can shorten the lifetime in any room, the command shows how many \
            messages it deletes and asks for confirmation. After `warbler login`, such a change \
            also needs two-person approval.
            """
    )

    @Option(
        name: .customLong("default"),
        help: ArgumentHelp("The lifetime in rooms that choose none.", valueName: "lifetime")
    )
    var defaultLifetime: String?
    @Option(
        help: ArgumentHelp(
            "The shortest lifetime that a room can choose. Initially, it is the default lifetime or --room-max, whichever is shorter.",
            valueName: "lifetime"
        )
    )
    var roomMin: String?
    @Option(
        help: ArgumentHelp("The longest lifetime that a room can choose.", valueName: "lifetime")
    )
    var roomMax: String?
    @Flag(help: "Remove the bounds, so that the default applies to all rooms.")
    var ignoreRooms = false
    @Flag(help: "Show the resulting policy and what it would delete, but change nothing.")
    var dryRun = false
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func validate() throws {
        guard defaultLifetime != nil || roomMin != nil || roomMax != nil || ignoreRooms else {
            throw ValidationError("Specify --default, --room-min, --room-max or --ignore-rooms.")
        }
    }

    func run() throws {
        var request = RetentionRequest(
            defaultLifetime: defaultLifetime,
            roomMin: roomMin,
            roomMax: roomMax,
            ignoreRooms: ignoreRooms
        )
        let preview = try node.call(\.retentionPreview, request)
        guard !dryRun else { return node.show(preview) }
        if let deletes = preview.deletes {
            try confirm(deletes)
            request.shorten = true
        }
        switch try node.call(\.retentionSet, request) {
        case .pending(let approval): node.show(approval)
        case .completed(var response):
            response.deletes = preview.deletes
            node.show(response)
        }
    }

    private func confirm(_ deletes: RetentionDeletion) throws {
        let messages = "\(deletes.messages) message\(deletes.messages == 1 ? "" : "s")"
        let rooms = "\(deletes.rooms) room\(deletes.rooms == 1 ? "" : "s")"
        Terminal.note(
            "This change shortens retention. It permanently deletes \(messages) "
                + "(\(Report.size(deletes.bytes))) in \(rooms), and more as they age.\n"
        )
        guard !yes else { return }
        try Terminal.confirm(
            "Continue?",
            cancelled: "Cancelled. The retention policy is unchanged."
        )
    }
}

struct RetentionResume: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Resume the expiry of messages and files after a restore or a recovery.",
        discussion: """
            Run `warbler retention status` first. It shows the restored policy and how many \
            messages expire as soon as you resume. After `warbler login`, the command needs \
            two-person approval.
            """
    )

    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let status = try node.call(\.retentionStatus)
        if status.shortens == true, let warning = status.nextStep {
            Terminal.note(warning + "\n")
            if !yes {
                try Terminal.confirm("Continue?", cancelled: "Cancelled. Expiry is still paused.")
            }
        }
        node.show(try node.call(\.retentionResume))
    }
}
