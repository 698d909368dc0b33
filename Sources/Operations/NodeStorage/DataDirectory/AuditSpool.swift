package import AdminProtocol
import AuditLog
import Encryption
package import Homeserver
package import KeyFiles
package import MatrixModel
import Platform
import Primitives
import Synchronization

/// An on-disk queue of audit events that cannot be written to the audit log when they occur:
/// actions on a stopped node, and actions that restore a quorum.
///
/// The file is in the data directory and is not encrypted, so it stores the actor but not the
/// subject or the address.
package struct AuditSpool: Sendable {
    private static let version: UInt8 = 1
    private static let bytesMax = 512 << 10
    private static let fileLock = Mutex(())

    private let seal: DirectorySeal
    package init(_ seal: DirectorySeal) { self.seal = seal }

    private static let unreadable = AuditEvent("audit.unreadable", .failed)

    private static func encode(_ event: AuditEvent) -> [UInt8] {
        var writer = ByteWriter()
        writer.u8(version)
        event.encode(into: &writer)
        return writer.bytes
    }

    /// Returns the queued bytes. A forged or deleted file counts as one event that reports the loss.
    private func read() throws -> [UInt8]? {
        do { return try seal.read(.auditSpool) } catch is KeyError {
            return Self.encode(Self.unreadable)
        }
    }

    /// Moves the queue and the local locks to a data directory that is about to replace this one.
    ///
    /// - Parameter commit: Makes the replacement final. If it throws, both stay in this directory.
    package func move(to successor: DirectorySeal, commit: () throws -> Void) throws {
        try Self.fileLock.withLock { _ in
            try successor.write(read(), to: .auditSpool)
            try seal.redirect(to: successor, commit: commit)
        }
    }

    /// Appends an event. The event is durable when this method returns.
    ///
    /// - Parameter isRead: Whether the event only reads data. Such events may use half of the file,
    ///   so that a script that polls cannot prevent a lock or a recovery.
    package func add(_ event: AuditEvent, isRead: Bool = false) throws(AdminFailure) {
        var event = event
        (event.subject, event.address, event.device, event.personal) = (nil, nil, nil, [])
        event.details.append(AuditDetail("event_time", utc(WallTime.now)))
        do {
            try Self.fileLock.withLock { _ in
                let all = (try read() ?? []) + Self.encode(event)
                guard all.count <= Self.bytesMax / (isRead ? 2 : 1) else {
                    throw DecodeError.invalid("the file has reached its size limit")
                }
                try seal.write(all, to: .auditSpool)
            }
        } catch {
            throw AdminFailure(
                .auditUnavailable,
                "Cannot queue the audit entry in \(seal.directory): \(error)"
            )
        }
    }

    /// Runs `body`, and records one event before it and one with its outcome.
    package func recording(
        _ event: AuditEvent,
        isRead: Bool = false,
        _ body: () throws -> JSONValue
    ) throws -> JSONValue {
        try add(event.with(.begun), isRead: isRead)
        var outcome = AuditEvent.Outcome.failed
        defer { try? add(event.with(outcome)) }
        let value = try body()
        outcome = .done
        return value
    }

    /// Records a command that the user of this process ran on the data of a stopped node.
    package func add(
        offline request: AdminRequest,
        _ outcome: AuditEvent.Outcome = .done
    ) throws(AdminFailure) {
        var request = request
        request.caller = .thisProcess
        try add(AuditEvent(request, on: "", role: "owner").with(outcome))
    }

    /// Passes all queued events to `record` and deletes them after it returns. A crash between the
    /// two steps causes the events to be delivered again.
    package func drain(_ record: ([AuditEvent]) throws -> Void) throws {
        guard let bytes = try read() else { return }
        var reader = ByteReader(bytes)
        var events: [AuditEvent] = []
        while !reader.isAtEnd {
            guard try reader.u8() == Self.version, let event = try? AuditEvent(from: &reader) else {
                events.append(Self.unreadable)
                break
            }
            events.append(event)
        }
        try record(events)
        try Self.fileLock.withLock { _ in
            let rest = Array((try read() ?? []).dropFirst(bytes.count))
            try seal.write(rest.isEmpty ? nil : rest, to: .auditSpool)
        }
    }
}
