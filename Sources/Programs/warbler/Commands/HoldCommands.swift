import AdminProtocol
import ArgumentParser
import MatrixModel
import Platform
import Primitives

/// The `warbler hold` command group.
struct HoldCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hold",
        abstract: "Place, lift and export legal holds on rooms.",
        discussion: """
            A legal hold preserves the content of a room against expiry, redaction, erasure and \
            media purges. The room's members are not notified. See \
            `warbler guide Retention#place-a-legal-hold`.
            """,
        subcommands: [HoldPlace.self, HoldList.self, HoldExport.self, HoldLift.self]
    )
}

struct HoldPlace: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "place",
        abstract: "Preserve a room's messages and files until the hold is lifted.",
        discussion: """
            The room's messages no longer expire, and the server keeps the original of each \
            message that is redacted. The room cannot be erased, and the files of its past and \
            present members cannot be purged. The erasure of those users waits for the hold to be \
            lifted. Their files and their data in the audit log do not expire. If the command \
            fails, run it again.
            """
    )

    @Argument(help: .room) var room: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.holdPlace, .init(roomID: room))) }
}

struct HoldList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the rooms that are under a legal hold, oldest hold first."
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.holdList)
        node.show(response, asText: response.holds)
    }
}

struct HoldLift: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lift",
        abstract: "Lift a legal hold, and resume the deletions that it prevented.",
        discussion: """
            The command permanently deletes the originals of the room's redacted messages. The \
            server then expires old messages and completes the erasures that waited for the hold. \
            After `warbler login`, the command needs two-person approval, and the originals stay \
            for seven days. A new hold within that time recovers them.
            """
    )

    @Argument(help: .room) var room: String
    @Flag(help: "Also lift the holds that room upgrades have passed on from this room.")
    var withReplacements = false
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        if !yes {
            try Terminal.confirm(
                "Lift the hold on \(room)\(withReplacements ? " and its replacements," : "") and delete what it preserved?",
                cancelled: "Cancelled. The hold was not lifted."
            )
        }
        node.show(
            try node.call(\.holdLift, .init(roomID: room, withReplacements: withReplacements))
        )
    }
}

struct HoldExport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Export the messages and files of a held room to a directory.",
        discussion: """
            The export is not encrypted, and includes the messages that were redacted under the \
            hold. End-to-end encrypted messages are exported as ciphertext, without their files. \
            After `warbler login`, the export needs two-person approval: the first run creates a \
            request, and a second run after the approval writes the export.
            """
    )

    @Argument(help: .room) var room: String
    @Argument(help: "A new or empty directory on this machine.") var directory: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        do {
            // An unusable directory must not use up the approval.
            guard try fileNames(in: directory).isEmpty else {
                throw Outcome.fail(
                    "\(directory) is not empty. Specify a new or empty directory.",
                    Outcome.refused
                )
            }
            try ensureOwnDirectory(directory)
            switch try node.call(\.holdExport, .init(roomID: room)) {
            case .pending(let approval): node.show(approval)
            case .completed(let export):
                // An alias could move to another room during the export.
                var resolved = self
                resolved.room = export.roomID
                try resolved.write(export.ticket)
            }
        } catch let failure as SystemFailure {
            throw Outcome.fail("Cannot write the export: \(failure).", Outcome.refused)
        }
    }

    /// Writes the export. `events.jsonl` appears last, so an interrupted export has none.
    private func write(_ ticket: String) throws {
        let progress = ProgressLine(isShown: !node.json)
        defer { progress.end() }
        try ensureOwnDirectory("\(directory)/files")
        var events = try FileDraft("\(directory)/events.jsonl")
        var (eventCount, fileCount): (Int64, Int64) = (0, 0)
        var seen: Set<String> = []
        var missing: [JSONValue] = []
        var next: Int64? = 0
        while let from = next {
            let page = try node.call(\.holdRead, .init(roomID: room, ticket: ticket, from: from))
            let lines = try bytes(of: page)
            try events.append(lines)
            eventCount += Int64(lines.count(where: { $0 == UInt8(ascii: "\n") }))
            for file in page.files where seen.insert(file.id).inserted {
                if try download(file) { fileCount += 1 } else { missing.append(.string(file.id)) }
                progress.show(["events": .integer(eventCount), "files": .integer(fileCount)])
            }
            progress.show(["events": .integer(eventCount), "files": .integer(fileCount)])
            next = page.next
        }
        try events.publish()
        progress.end()
        let result: JSONValue = [
            "room_id": .string(room), "events": .integer(eventCount), "files": .integer(fileCount),
            "missing_files": .array(missing),
        ]
        node.show(result)
    }

    /// Copies a file to the export. Returns false if the server no longer has the file.
    private func download(_ file: HoldReadResponse.File) throws -> Bool {
        func read(from: Int64) throws -> HoldReadResponse {
            try node.call(\.holdRead, .init(roomID: room, ticket: file.ticket, from: from))
        }
        // The server must not be able to write outside the directory.
        guard !file.id.utf8.contains(UInt8(ascii: "/")) else { throw malformed }
        var part = try read(from: 0)
        guard part.data != nil else { return false }
        var draft = try FileDraft("\(directory)/files/\(file.id)")
        try draft.append(bytes(of: part))
        while let next = part.next {
            part = try read(from: next)
            try draft.append(bytes(of: part))
        }
        try draft.publish()
        return true
    }

    private func bytes(of part: HoldReadResponse) throws -> [UInt8] {
        guard let text = part.data, let bytes = Base64.decode(text) else { throw malformed }
        return bytes
    }

    private var malformed: ExitCode {
        Outcome.incompleteResponse("the node sent a malformed response")
    }
}
