import HTTPService
import Homeserver
import MatrixModel
import Platform
import Primitives
import Queries
import Synchronization

/// A guard that keeps a server without accounts from signing clients out.
///
/// Such a server has issued no token, so a client that presents one probably belongs to a server
/// whose volumes are missing. The client would delete its encryption keys after `M_UNKNOWN_TOKEN`.
/// Once an account exists, only the tokens that identify another installation are protected.
final class EmptyServerGuard: Sendable {
    /// The explanation for the server log.
    private struct Explanation: Error, CustomStringConvertible {
        let description = """
            a client presented a token of another installation. If the data volumes are not \
            mounted or were lost, stop all nodes, and mount the volumes or restore a backup \
            (`warbler guide Restore`). If this is a new server, ask the users of the \
            earlier server to sign out
            """
    }

    private static let logIntervalMilliseconds: UInt64 = 60_000

    /// Accounts are never deleted, so the value does not return to false.
    private let hasAccounts = Atomic(false)
    private let nextLog = Mutex(MonotonicTime.zero)

    /// Returns the error that the client receives in place of `error`.
    func replacing(_ error: MatrixError, in call: Call) -> MatrixError {
        let isForeign = error == .otherInstallation
        if isForeign { logExplanation(for: call) }
        guard isForeign || error.code == .unknownToken, !hasAccounts.load(ordering: .relaxed) else {
            return error
        }
        guard !call.gateway.importGate.isImporting else { return .importing }
        // No read barrier is needed, because a node that is behind only causes a retry.
        guard let isFound = try? call.gateway.reading.localView().hasAccounts() else {
            return .cannotVerifySession
        }
        if isFound {
            hasAccounts.store(true, ordering: .relaxed)
            return error
        }
        logExplanation(for: call)
        return .unavailable(
            "This server has no accounts and may have started without its data. "
                + "Stay signed in, and contact your server administrator."
        )
    }

    private func logExplanation(for call: Call) {
        let isDue = nextLog.withLock { next in
            guard next <= MonotonicTime.now else { return false }
            next = MonotonicTime.now.adding(milliseconds: Self.logIntervalMilliseconds)
            return true
        }
        if isDue { call.gateway.reportError(Explanation(), call.request.template) }
    }
}
