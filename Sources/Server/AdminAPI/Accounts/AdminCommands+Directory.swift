import AdminDefinitions
import AdminProtocol
import MatrixModel
import NodeRuntime
import Providers

/// People whom an organisation's directory knows.
extension AdminCommands {
    /// Asks the directory for everybody. `isConfirmed`: whoever it lets in no more is locked, however many they are.
    func callRoll(isConfirmed: Bool) throws(AdminFailure) -> LDAPResponse {
        guard let directory else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message: "LDAP is not configured. Set `ldap.uris` in the configuration."
            )
        }
        do {
            let roll = try directory.callRoll()
            if isConfirmed { try directory.act(on: roll, isConfirmed: true) }
            return LDAPResponse(
                users: Int64(roll.total),
                missing: roll.missing.map(\.raw),
                reappeared: roll.returned.map(\.raw),
                state: isConfirmed ? "missing users were locked" : directory.trouble?.text ?? "ok"
            )
        } catch let failure as LDAPFailure {
            throw AdminFailure(code: "E-LDAP-UNREACHABLE", message: "\(failure)")
        } catch {
            throw AdminFailure(code: "E-ADMIN-UNKNOWN", message: "\(error)")
        }
    }
}

extension DirectoryWatch {
    /// What `status` and `cluster status` say of the directory.
    var line: [AdminValue.Member] { [.init("ldap", .string(trouble?.text ?? "ok"))] }
}

extension DirectoryWatch.Trouble {
    var text: String {
        switch self {
        case .failed(let reason): reason
        case .suspicious(let missing, let total):
            """
            \(missing) of \(total) users are missing from LDAP. These accounts will not be locked \
            until you run `warbler ldap confirm`.
            """
        }
    }
}
