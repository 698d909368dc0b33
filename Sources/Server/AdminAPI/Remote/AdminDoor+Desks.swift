package import Accounts
import AdminProtocol
import MatrixModel

extension AdminDoor {
    /// The way in from afar.
    package func desks(at accounts: AccountService) -> DeskCommands {
        DeskCommands(accounts) { line, user, address, progress in
            do throws(AdminFailure) {
                guard var request = try? AdminRequest(line: line) else {
                    throw AdminFailure.badArgument("The request is not a valid admin command.")
                }
                request.caller = .person(userID: user.raw, address: address)
                return AdminReply.result(
                    try answer(request) { progress(AdminReply.progress($0).line) }
                ).line
            } catch { return AdminReply.failure(error).line }
        }
    }
}
