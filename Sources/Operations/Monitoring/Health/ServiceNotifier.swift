import AdminProtocol
package import ClusterService
import Glibc
import NodeStorage
package import Platform
import Synchronization

/// A client of systemd's notification socket, which reports the node's state for `Type=notify`. It
/// does nothing without a socket.
///
/// - SeeAlso: The manual page sd_notify(3).
package final class ServiceNotifier: Sendable {
    /// The time for which each message during startup postpones the start timeout.
    private static let extensionMicroseconds = 30_000_000

    private struct State {
        var isStarted = false
        var isStopping = false
        /// The last status that systemd received after startup.
        var status = ""
    }

    private let health: Health
    private let socketName: String?
    private let state = Mutex(State())

    /// Creates the client.
    ///
    /// - Parameter socketName: A path, or `@` and an abstract name. Nil if systemd does not listen.
    package init(_ health: Health, socketName: String?) {
        self.health = health
        self.socketName = socketName
    }

    /// The job that reports changes of the status, if systemd listens.
    package var jobs: [Job] {
        guard socketName != nil else { return [] }
        return [
            Job("systemd-status", every: .seconds(1)) { [self] run in
                if !update() { run.failWithoutLogging() }
            }
        ]
    }

    /// Ends the startup phase. This must not wait for a quorum, because the first node of a stopped
    /// cluster would never finish starting.
    package func reportStarted() {
        state.withLock { $0.isStarted = true }
        update()
    }

    /// Reports the start of a shutdown, unless the process will restart to complete a recovery.
    /// systemd kills a service that continues to run after it has reported a shutdown.
    package func reportStopping(dataDirectory: String) {
        guard !RecoveredDirectory.isPending(in: dataDirectory) else { return }
        state.withLock { $0.isStopping = true }
        send("STOPPING=1\nSTATUS=Stopping")
    }

    /// Sends the status if necessary, and returns false if that failed.
    @discardableResult
    private func update() -> Bool {
        state.withLock { state in
            guard !state.isStopping else { return true }
            // A node may wait for its seeds for any length of time.
            if health.reasons.contains(.waitingForSeeds) { state.isStarted = true }
            guard state.isStarted else {
                // Validating or repairing a large log can take longer than any fixed timeout.
                return send(
                    "STATUS=Opening the data directory\n"
                        + "EXTEND_TIMEOUT_USEC=\(Self.extensionMicroseconds)"
                )
            }
            let status = Self.describe(health.report)
            guard status != state.status else { return true }
            let ready = state.status.isEmpty ? "READY=1\n" : ""
            guard send(ready + "STATUS=" + status) else { return false }
            state.status = status
            return true
        }
    }

    private static func describe(_ report: StatusResponse) -> String {
        guard !report.ready else { return "Ready" }
        var text = "Not ready: " + report.reasons.joined(separator: ", ")
        if let replay = report.replay { text += " (entries remaining: \(replay.entriesRemaining))" }
        if let hint = report.hint { text += ". " + hint }
        // A line break would start another assignment.
        return String(text.map { $0.isNewline ? " " : $0 })
    }

    /// Sends one datagram without blocking, and returns whether it was sent.
    @discardableResult
    private func send(_ message: String) -> Bool {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        guard var name = socketName.map({ Array($0.utf8) }), !name.isEmpty,
            name.count < MemoryLayout.size(ofValue: address.sun_path)
        else { return false }
        if name[0] == UInt8(ascii: "@") { name[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        let size = socklen_t(MemoryLayout<sa_family_t>.size + name.count)
        let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                sendto(descriptor, message, message.utf8.count, Int32(MSG_DONTWAIT), $0, size) >= 0
            }
        }
    }
}
