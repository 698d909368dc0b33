package import Accounts
import AdminProtocol

/// Connects the remote admin API to the dispatcher.
extension AdminDispatcher {
    /// Creates the HTTPS endpoints that pass remote commands to this dispatcher.
    package func remoteAPI(at accounts: AccountService) -> RemoteAdminAPI {
        RemoteAdminAPI(accounts) { request, progress in
            do throws(AdminFailure) {
                return .result(try dispatch(request, progress))
            } catch { return .failure(error) }
        }
    }
}
