import AdminProtocol
import ArgumentParser
import AuditLog
import AuditTrail
import MatrixModel

/// The `warbler audit export` command.
struct AuditExport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract:
            """
            Export the complete audit log to a directory, to read and verify it without a server.
            """,
        discussion: """
            The export contains a file named `checkpoint`, which is a signed hash of all entries. \
            Store a copy where the server's administrators cannot change it. With that copy, \
            `warbler audit verify` can prove that a later export still contains these entries \
            unchanged.
            """
    )

    @Argument(
        help: ArgumentHelp("A new or empty directory on this machine.", valueName: "directory")
    ) var folder: String
    @Flag(
        help: """
            Include the keys that decrypt user IDs, IP addresses and device IDs. This personal data \
            stays readable in the export, even after a user is erased or the retention period ends.
            """
    )
    var includeIdentities = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let progress = ProgressLine(isShown: !node.json)
        let export = try withAuditFiles {
            defer { progress.end() }
            var size: Int64?
            return try AuditExportDirectory(writing: folder) { index, isFirst in
                let request = AuditPageRequest(
                    from: Int64(index),
                    sign: isFirst,
                    identities: includeIdentities,
                    size: size
                )
                let page = try AuditPage(try node.call(\.auditExport, request))
                if isFirst { size = Int64(page.checkpoint.size) }
                return page
            } progress: { entries, all in
                if entries < all { progress.show(["entries": .string("\(entries) of \(all)")]) }
            }
        }
        node.show([
            "entries": .integer(Int64(export.checkpoint.size)),
            "checkpoint": .string(folder + "/checkpoint"),
            "verification_key": .string(export.key.description),
        ])
    }
}

struct AuditVerify: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Check an audit log export for tampering, without contacting a server.",
        discussion: """
            The command checks the export's hashes and signature. This alone does not rule out \
            tampering, because an attacker with the server's keys can rewrite and sign the whole \
            log. Pass --checkpoint or --witness to compare the export with evidence that you \
            saved earlier. Entries that are newer than this evidence are reported as unverified.

            The command exits with status 2 if it finds an inconsistency. It exits with status 3 \
            without --checkpoint, --witness or --key, because nothing proves the export's origin. \
            Evidence that covers only expired entries does not prove the origin either.
            """
    )

    @Argument(
        help: ArgumentHelp("A directory created by `warbler audit export`.", valueName: "directory")
    ) var folder: String
    @Option(
        help: ArgumentHelp(
            "The `checkpoint` file of an earlier export. You can repeat this option.",
            valueName: "file"
        )
    )
    var checkpoint: [String] = []
    @Option(
        help: ArgumentHelp(
            """
            A witness directory, in which the CLI stores the hash of each audit entry after a \
            remote login. `warbler login` prints its path. With a witness, the command identifies \
            the first entry that differs.
            """,
            valueName: "directory"
        )
    )
    var witness: String?
    @OptionGroup var trusted: VerificationKeyOption
    @Flag(help: "Print the result as JSON.") var json = false

    func run() throws {
        let result = try withAuditFiles(verify)
        let unproven: String? =
            result.verifiedCount >= result.entryCount
            ? nil
            : "entries \(result.verifiedCount + 1) to \(result.entryCount): "
                + (checkpoint.isEmpty && witness == nil
                    ? "pass an earlier --checkpoint or a --witness to verify them"
                    : "no matching checkpoint covers them")
        let expired = result.expiry.map { "entries 1 to \($0.count), after \($0.days) days" }
        let response: JSONValue = [
            "entries": .integer(Int64(result.entryCount)),
            "last_verified_entry": .integer(Int64(result.verifiedCount)),
            "unverified": unproven.map { .string($0) } ?? .null,
            "expired": .string(expired ?? "none"),
            "identities": .string(result.hasEntryKeys ? "included" : "not included"),
            "problems": .array(result.problems.map { .string($0) }),
        ]
        Terminal.show(json ? response.json(indented: true) : Report.text(response))
        guard result.problems.isEmpty else { throw Outcome.checkFailed }
        guard result.verifiedCount > 0 || trusted.key != nil else { throw Outcome.unverified }
    }

    private func verify() throws -> ExportCheck.VerificationResult {
        let savedCheckpoints = try checkpoint.map { file in
            guard let found = try Checkpoint(file: file) else {
                throw AdminFailure.badArgument(
                    """
                    \(file) is missing or is not a checkpoint. Pass the `checkpoint` file of an \
                    earlier export.
                    """
                )
            }
            return found
        }
        let witness = witness.map { Witness(in: $0) }
        if let witness, try witness.checkpoint() == nil {
            throw AdminFailure.badArgument(
                """
                \(witness.directory) is not a witness directory. Pass the path that `warbler login` \
                printed.
                """
            )
        }
        let progress = ProgressLine(isShown: !json)
        defer { progress.end() }
        return try AuditExportDirectory(folder).verify(
            against: savedCheckpoints,
            witness: witness,
            signedBy: try trusted.parsed()
        ) { entries in
            if entries.isMultiple(of: 1 << 19) {
                progress.show(["entries": .integer(Int64(entries))])
            }
        }
    }
}
