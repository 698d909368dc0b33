import AdminProtocol
import AuditTrail

/// Checks the server's audit log against the local witness of a remote CLI login.
extension RemoteLogin {
    var witness: Witness { Witness(in: directory + "/witness") }

    /// Compares the server's audit log with the local witness and prints any problem. The command
    /// continues regardless, because it may be needed to investigate the problem.
    func updateWitness() {
        do {
            try witness.follow { index, isFirst in
                let arguments = AuditPageRequest(from: Int64(index), sign: isFirst)
                let request = AdminRequest(\.auditWitness, arguments)
                let reply = try server.call(request, token: token) { _ in }
                return try AuditPage(try? reply.decode(AuditPageResponse.self, isReply: true))
            }
        } catch let failure as AdminFailure {
            Terminal.printError(
                """
                WARNING: \(failure.message) The witness directory is \(witness.directory). For \
                details, run `warbler explain \(failure.code)`.
                """
            )
        } catch let problem as RemoteServer.Problem {
            // Report the failure, because a server that hides tampering would refuse exactly this
            // request.
            Terminal.printError("Cannot check the server's audit log against the local witness:")
            _ = server.outcome(of: problem)
        } catch {
            Terminal.printError(
                "Cannot check the server's audit log against the local witness: \(error)"
            )
        }
    }
}
