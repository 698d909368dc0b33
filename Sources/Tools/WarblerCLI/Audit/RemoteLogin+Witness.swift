import AdminDefinitions
import AdminProtocol
import AuditTrail

extension RemoteLogin {
    var witness: Witness { Witness(in: folder + "/witness") }

    /// Holds the server's record against what was seen of it here. Whatever comes of that, the command goes on: it may
    /// be the one that finds out more.
    func bearWitness() {
        do {
            try witness.follow { index, isFirst in
                let arguments = AuditPageRequest(from: Int64(index), sign: isFirst)
                let request = AdminRequest(\.auditWitness, arguments)
                return try RecordPage(try server.call(request, token: token) { _ in })
            }
        } catch let failure as AdminFailure {
            Terminal.complain(
                """
                WARNING: \(failure.message) The witness directory is \(witness.folder). For \
                details, run `warbler explain \(failure.code)`.
                """
            )
        } catch let problem as RemoteServer.Problem {
            // A server with something to hide would refuse just this.
            Terminal.complain("Cannot check the server's audit log against the local witness:")
            _ = server.outcome(of: problem)
        } catch {
            Terminal.complain(
                "Cannot check the server's audit log against the local witness: \(error)"
            )
        }
    }
}
