package import AdminProtocol
import AuditLog
package import Homeserver
import KeyFiles
import Primitives
import Synchronization
import Platform

/// Acts whose lines cannot be written when they happen: those on a stopped node, and those that bring a majority back.
/// They wait in a file of the data folder. That is not encrypted, so it says who acted, and not on whom or from where.
package struct DeferredActs: Sendable {
    private static let version: UInt8 = 1
    private static let bytesMax = 512 << 10
    private static let turn = Mutex(())

    private let path: String
    package init(in directory: String) { path = directory + "/unrecorded" }

    /// On disk when this returns.
    package func add(_ act: AuditAct) throws(AdminFailure) {
        var act = act
        (act.subject, act.address, act.device, act.personal) = (nil, nil, nil, [])
        act.details.append(AuditDetail("event_time", utc(WallTime.now)))
        var writer = ByteWriter()
        writer.u8(Self.version)
        act.encode(into: &writer)
        do {
            try Self.turn.withLock { _ in
                let all = (try readSmallFile(path) ?? []) + writer.bytes
                guard all.count <= Self.bytesMax else {
                    throw DecodeError.invalid("the file has reached its size limit")
                }
                try replaceFile(all, at: path)
            }
        } catch {
            throw AdminFailure(
                code: "E-AUDIT-UNAVAILABLE",
                message: "Cannot queue the audit entry in \(path): \(error)"
            )
        }
    }

    /// Does an act between a line before it and one with its outcome.
    package func recording(
        _ act: AuditAct,
        _ body: () throws(AdminFailure) -> AdminValue
    ) throws(AdminFailure) -> AdminValue {
        try add(act.with(.begun))
        var outcome = AuditAct.Outcome.failed
        defer { try? add(act.with(outcome)) }
        let value = try body()
        outcome = .done
        return value
    }

    /// What whoever runs this process did to the data of a stopped node.
    package func add(
        offline request: AdminRequest,
        _ outcome: AuditAct.Outcome = .done
    ) throws(AdminFailure) {
        var request = request
        request.caller = .thisProcess
        try add(AuditAct(request, on: "", role: "owner").with(outcome))
    }

    /// Hands over all that wait, and forgets them once `record` has returned. After a crash between the two they
    /// come again.
    func drain(_ record: ([AuditAct]) throws -> Void) throws {
        guard let bytes = try readSmallFile(path) else { return }
        var reader = ByteReader(bytes)
        var acts: [AuditAct] = []
        while !reader.isAtEnd {
            guard try reader.u8() == Self.version, let act = try? AuditAct(from: &reader) else {
                acts.append(AuditAct("audit.unreadable", .failed))
                break
            }
            acts.append(act)
        }
        try record(acts)
        try Self.turn.withLock { _ in
            let rest = Array((try readSmallFile(path) ?? []).dropFirst(bytes.count))
            if rest.isEmpty { try removeFile(path) } else { try replaceFile(rest, at: path) }
        }
    }
}
