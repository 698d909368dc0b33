import Commands
import Credentials
package import HTTPService
import Homeserver
import MatrixModel
import Platform
import Primitives
import Synchronization

/// The admitted request that the current task or thread handles. It confirms the credential again
/// before a long request takes effect.
final class RunningRequest: CommandCaller {
    /// The time for which a request may rely on its admission.
    private static let admissionMilliseconds: UInt64 = 250

    let call: Call
    private let admittedAt = MonotonicTime.now
    /// Whether the request has submitted a command or has ended. That command may have revoked the
    /// request's own credential, and the remaining steps must still run.
    private let isSettled = Atomic(false)

    fileprivate init(_ call: Call) { self.call = call }

    var user: UserID? { call.authenticated?.session.userID }
    var executor: any TaskExecutor { call.fairExecutor }

    /// Must precede each command and the response. Throws if the first of those is late and the
    /// caller has lost access.
    func beginEffect() async throws(MatrixError) {
        guard !isSettled.load(ordering: .relaxed) else { return }
        if MonotonicTime.now.milliseconds(since: admittedAt) >= Self.admissionMilliseconds {
            // The verification of a token can itself submit a command.
            do throws(any Error) {
                try await CommandClient.caller.withValue(nil) { try await call.reconfirm() }
            } catch {
                throw call.gateway.matrixError(of: error, call.request.template)
            }
        }
        settle()
    }

    fileprivate func settle() { isSettled.store(true, ordering: .relaxed) }
}

extension Call {
    /// Runs `body` in the caller's fair queue, and responds with its result or error. If `body`
    /// returns nil, it has passed the responder on.
    ///
    /// - Parameter executor: The caller's queue on other threads than the request threads.
    package func run(
        _ responder: Responder,
        on executor: PerUserExecutor? = nil,
        _ body: @escaping @Sendable () async throws -> HTTPResponse?
    ) {
        let running = RunningRequest(self)
        gateway.startTask(for: self, responder, on: executor ?? fairExecutor) {
            defer { running.settle() }
            let response = try await AuditScope.withClientAddress(from: request.remoteAddress) {
                try await CommandClient.caller.withValue(running) { try await body() }
            }
            guard let response else { return nil }
            try await running.beginEffect()
            if endpoint.descriptor.counts == .history {
                record(response.body.count, as: .historyBytes)
            }
            return response
        }
    }

    /// Confirms the credential if the request has run or waited for long. A task must call this
    /// before it passes its responder on, because only `perform` and `run` do so themselves.
    package func reconfirmIfLate() async throws {
        try await CommandClient.caller.get()?.beginEffect()
    }

    /// Whether `reconfirm` succeeds. It blocks, so only the body of `runOnThread` may use it.
    package var isStillAdmitted: Bool { (try? gateway.waiting { try await reconfirm() }) != nil }

    /// Runs the rest of a request on a new thread, where it may block. The caller pays for the
    /// thread's CPU time, and `Gateway.waiting` uses the caller's fair queue.
    package func runOnThread(_ body: @escaping @Sendable () -> Void) {
        let running = RunningRequest(self)
        let trace = RequestTrace.current.get()
        let thread = DedicatedThread {
            RequestTrace.current.withValue(trace) {
                CommandClient.caller.withValue(running, operation: body)
            }
            running.settle()
            gateway.chargeThreadTime(threadNanoseconds(), to: ratePrincipal)
        }
        thread.start()
        thread.detach()
    }
}
