package import Accounts
import AdminProtocol
import MatrixModel

/// Connects the remote admin API to the dispatcher.
extension AdminDispatcher {
    /// Creates the HTTPS endpoint that passes remote commands to this dispatcher.
    package func remoteAPI(at accounts: AccountService) -> RemoteAdminAPI {
        RemoteAdminAPI(accounts) { line, user, address, progress in
            do throws(AdminFailure) {
                guard var request = try? AdminRequest(line: line) else {
                    throw AdminFailure.badArgument("The request is not a valid admin command.")
                }
                request.caller = .remote(userID: user.raw, address: address)
                return AdminReply.result(
                    try dispatch(request) { progress(AdminReply.progress($0).line) }
                ).line
            } catch { return AdminReply.failure(error).line }
        }
    }
}
