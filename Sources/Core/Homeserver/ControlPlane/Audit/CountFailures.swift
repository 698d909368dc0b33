import AuditLog
import Encryption
package import Primitives
package import Projections

/// Failed logins that one node has counted. The audit partition adds up those of all nodes, and makes one line for each
/// account, network and minute once all have had time to tell. Without any, it only does the latter.
package struct CountFailures: CommandPayload {
    package struct Tally: Hashable, Sendable {
        /// The start of the minute in which the logins failed.
        package var time: WallTime
        package var count: UInt64
        package var draft: LineDraft

        package init(time: WallTime, count: UInt64, draft: LineDraft) {
            self.time = time
            self.count = count
            self.draft = draft
        }
    }

    package static let minute: UInt64 = 60_000
    /// Behind a minute's end.
    private static let patience: UInt64 = 15_000
    fileprivate static let memo = "failures/"

    package var tallies: [Tally]
    package init(_ tallies: [Tally]) { self.tallies = tallies }

    package static var kind: UInt8 { 125 }
    package var scopes: [ByteString] { [ByteString(Self.memo)] }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(tallies.count)
        for tally in tallies {
            writer.varint(tally.time)
            writer.varint(tally.count)
            tally.draft.encode(into: &writer)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        tallies = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            Tally(
                time: try reader.wallTime(),
                count: try reader.varint(),
                draft: try LineDraft(from: &reader)
            )
        }
    }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard tallies.allSatisfy({ decider.canSeal($0.draft) }) else { return .parked }
        let before = try decider.rows.waitingFailures()
        var waiting = before
        for tally in tallies {
            guard case .found(let key) = decider.keys.key(tally.draft.month.details) else {
                return .parked
            }
            let act = tally.draft.act
            let whose = "\(tally.time.milliseconds) \(act.subject ?? "") \(act.address ?? "")"
            let mac = Cipher.hmacSHA256(key: key, [2] + whose.utf8)
            let name: ByteString = "\(tally.time.milliseconds)/\(hexadecimal(mac.prefix(12)))"
            let known = waiting[name]?.details.first.flatMap { UInt64($0.value) } ?? 0
            var line = waiting[name] ?? decider.line(tally.draft, at: tally.time)
            line.details = [AuditDetail("count", String(known &+ tally.count))]
            waiting[name] = line
        }
        var facts: [Fact] = []
        for (name, line) in waiting.sorted(by: { $0.key < $1.key }) {
            if line.time.adding(milliseconds: Self.minute + Self.patience) <= context.now {
                facts.append(.auditLineAdded(AuditLineAdded(line)))
                facts.append(.auditMemoSet(AuditMemoSet(Self.memo + name.raw, [])))
            } else if line != before[name] {
                facts.append(.auditMemoSet(AuditMemoSet(Self.memo + name.raw, line.encoded)))
            }
        }
        return facts.isEmpty ? .repeated(.done, after: .zero) : .append(facts, .done)
    }
}

extension StateReader {
    fileprivate func waitingFailures() throws -> [ByteString: AuditLine] {
        try named(keys.auditMemos(CountFailures.memo), as: ByteString.self).reduce(into: [:]) {
            $0[$1.name] = AuditLine($1.row.bytes)
        }
    }

    package func hasWaitingFailures() throws -> Bool { try !waitingFailures().isEmpty }
}
