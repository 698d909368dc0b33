import AdminProtocol
import MatrixModel

extension NodeOptions {
    /// Prints a backup status. The text omits the fields that repeat others.
    func showBackupStatus(_ response: some Encodable) {
        let status = JSONValue(encoding: response)
        guard !json else { return show(status) }
        let members = (status.members ?? []).map { member -> JSONValue.Member in
            guard member.key == "targets", let rows = member.value.elements else { return member }
            return .init(member.key, .array(rows.map(Self.markingUnknownValues)))
        }
        show(JSONValue.object(members).omitting(fields: ["failed_drill", "unconfirmed"]))
    }

    private static func markingUnknownValues(in row: JSONValue) -> JSONValue {
        guard let target = try? row.decode(BackupStatusResponse.Target.self, isReply: true),
            target.unconfirmed == true, let until = target.restorableText
        else { return row }
        return .object(
            (row.members ?? []).map { member -> JSONValue.Member in
                if member.key == "restorable_until" { return .init(member.key, .string(until)) }
                guard case .null = member.value, member.key != "error" else { return member }
                return .init(member.key, .string("unknown"))
            }
        )
    }
}

extension BackupStatusResponse.Target {
    /// The latest restorable time, or nil if the target is known to have no complete backup.
    var restorableText: String? {
        let time = restorableUntil.map { Report.time(milliseconds: $0) }
        guard unconfirmed == true else { return time }
        return time.map { "unknown (last confirmed: \($0))" } ?? "unknown"
    }
}
