import AdminProtocol
import ArgumentParser
import MatrixModel
import Platform
import Primitives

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
