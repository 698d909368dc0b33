import Accounts
import AdminProtocol
import GatewayCore
import Homeserver
import Localization
import MatrixModel
import Primitives
import Projections
import Queries

/// The commands that edit and import accounts, which delegate to `AccountProvisioning`.
extension AdminCommands {
    /// The number of accounts that are processed concurrently.
    private static let batchSize = 16

    func editUser(
        _ request: UserEditRequest,
        by caller: AdminCaller
    ) throws -> UserEditResponse {
        let kind = try AccountKind.parse(request.kind, expires: request.expires)
        guard request.displayName != nil || request.email != nil || kind != nil else {
            throw AdminFailure.badArgument(
                "Specify a display name, an email address, a kind or an expiry date."
            )
        }
        var details = AccountDetails(
            name: request.name,
            displayName: request.displayName,
            email: request.email
        )
        details.kind = kind
        return try waiting { [details, roles = roles(caller)] in
            _ = try await AccountAdministration(as: roles).find(details.name)
            try await AccountProvisioning(as: roles).apply(details, mayRecover: true)
            let account = try await AccountAdministration(as: roles).find(details.name)
            var response = try UserEditResponse(
                userID: account.userID,
                displayName: account.profile().displayName,
                email: account.email()
            )
            (response.kind, response.expiresAt) = account.kind.fields
            return response
        }
    }

    func importUsers(
        _ request: UserImportRequest,
        by caller: AdminCaller,
        _ progress: (JSONValue) -> Void
    ) throws -> UserImportResponse {
        let allowed = Set((request.signInChanges ?? []).map { UserID(trusted: $0) })
        let (planned, skipped) = try plan(request, allowing: allowed, by: caller, progress)
        var memberships: [UserID: [String]] = [:]
        for item in planned { memberships[item.change.userID] = item.row.groups }
        let groups = GroupAdministration(gateway)
        let assignment = try waiting { [memberships] in
            try await groups.plan(assigning: memberships)
        }
        let pending = planned.filter { !$0.change.isEmpty }
        var response = UserImportResponse(dryRun: request.dryRun)
        response.created = Int64(pending.count { $0.change.isNew })
        response.updated = Int64(pending.count) - response.created
        response.unchanged = Int64(planned.count - pending.count)
        response.skipped = skipped.isEmpty ? nil : skipped
        let elsewhere = planned.filter(\.change.keepsOtherRegion).map(\.change.userID.raw)
        response.regionUnchanged = elsewhere.isEmpty ? nil : elsewhere
        response.groupsCreated = Int64(assignment.createdGroups.count)
        response.groupMembersAdded = Int64(assignment.added.count)
        response.groupMembersRemoved = Int64(assignment.removed.count)
        let recovered = pending.filter(\.change.isRecovery).map(\.change.userID.raw)
        response.signInChanges = recovered.isEmpty ? nil : recovered
        guard !request.dryRun else { return response }
        let provisioning = AccountProvisioning(as: roles(caller))
        do {
            _ = try inBatches(pending, name: \.row.details.name, step: "importing", progress) {
                item in
                let mayRecover = item.change.isRecovery && allowed.contains(item.change.userID)
                return try await provisioning.apply(item.row.details, mayRecover: mayRecover)
            }
            try waiting { try await groups.apply(assignment) }
        } catch {
            let error = failure(for: error)
            let advice = "\nThe import is incomplete. Import the same file again to complete it."
            throw AdminFailure(code: error.code, message: error.message + advice)
        }
        if !assignment.removed.isEmpty, let held = try? groupStatus().heldUsers, !held.isEmpty {
            response.heldRemovals = Int64(held.count)
        }
        return response
    }

    /// Returns the change for each row of a file, or throws an error that lists all invalid rows.
    private func plan(
        _ request: UserImportRequest,
        allowing allowed: Set<UserID>,
        by caller: AdminCaller,
        _ progress: (JSONValue) -> Void
    ) throws -> (
        changes: [(row: UserFile.Row, change: AccountChange)], skipped: [String]
    ) {
        let accounts = AccountAdministration(accountService)
        let onlyProvider = accounts.providerNames.count == 1 ? accounts.providerNames.first : nil
        var file = try UserFile(request.csv, provider: request.provider ?? onlyProvider)
        let closed = try waiting { () -> Set<ByteString> in
            let found = try await accounts.list().filter { !$0.mayHaveCredentials }
            return Set(
                found.flatMap { [ByteString($0.userID), ByteString(String($0.userID.localpart))] }
            )
        }
        func isClosed(_ name: String) -> Bool {
            closed.contains(ByteString(name)) || closed.contains(ByteString(name.lowercased()))
        }
        let skipped = file.rows.map(\.details.name).filter(isClosed)
        let rows = file.rows.filter { !isClosed($0.details.name) }
        let provisioning = AccountProvisioning(as: roles(caller))
        let results = try inBatches(rows, name: \.details.name, step: "checking", progress) {
            row -> Result<AccountChange, AdminFailure> in
            do {
                return .success(try await provisioning.plan(row.details))
            } catch {
                // An outage is not a problem of the row.
                guard error is PermissionDenied || ((error as? MatrixError)?.status ?? 500) < 500
                else { throw error }
                return .failure(failure(for: error))
            }
        }
        var planned: [(row: UserFile.Row, change: AccountChange)] = []
        var firstLines: [[String]: Int] = [:]
        let sourced = try membersOfSourcedGroups()
        for (row, result) in zip(rows, results) {
            let change = try? result.get()
            let user = try? accounts.userID(row.details.name)
            let alias = row.details.email.flatMap { gateway.settings.user(ofAddress: $0) }
            let uniqueValues: [(String, String?)] = [
                ("login name", user?.raw), ("login name", alias == user ? nil : alias?.raw),
                ("email address", row.details.email?.lowercased()),
                ("sign-on identifier", (change?.identity ?? row.details.identity)?.subject),
            ]
            for case (let label, let value?) in uniqueValues {
                if let other = firstLines.updateValue(row.line, forKey: [label, value]) {
                    file.reject(row.line, "Line \(other) has the same \(label).")
                }
            }
            if case .failure(let problem) = result { file.reject(row.line, problem.message) }
            guard let change else { continue }
            planned.append((row, change))
            for name in row.groups ?? []
            where sourced[UserGroupRow.key(ofName: name)]?.contains(change.userID) == false {
                file.reject(row.line, "\(name) is not a local group. Add the user at its source.")
            }
            guard change.isRecovery else { continue }
            // The approver of an import need not have the right to recover an administrator.
            if caller.remoteUser != nil, gateway.role(of: change.userID).isPrivileged {
                file.reject(
                    row.line,
                    "\(change.userID) has an administrative role. Change its email address with "
                        + "`warbler user edit`, and its sign-on identifier with `warbler user link`."
                )
            } else if !request.dryRun, !allowed.contains(change.userID) {
                file.reject(
                    row.line,
                    "\(change.userID) is in use. To change its email address or sign-on "
                        + "identifier, allow sign-in changes (`--allow-sign-in-changes`)."
                )
            }
        }
        try file.checkValid()
        return (planned, skipped)
    }

    /// Returns the accounts that receive a sign-in link unless the command names one.
    func accountsAwaitingLinks() async throws -> [AccountView] {
        try await AccountAdministration(accountService).list().filter {
            try $0.awaitsFirstSignIn && !gateway.role(of: $0.userID).isPrivileged
        }
    }

    func invitationMailer(language tag: String?) throws -> InvitationMailer {
        let language = tag.flatMap { PageLanguage(tag: $0) }
        guard tag == nil || language != nil else {
            let tags = PageLanguage.allCases.map(\.rawValue).joined(separator: ", ")
            throw AdminFailure.badArgument("Specify one of these languages: \(tags).")
        }
        return InvitationMailer(accountService, language: language)
    }

    func signInLinks(
        _ request: SignInLinksRequest,
        by caller: AdminCaller,
        _ progress: (JSONValue) -> Void
    ) throws -> SignInLinksResponse {
        let accounts = AccountAdministration(accountService)
        let candidates = try waiting { () -> [AccountView] in
            if let name = request.name { return [try await accounts.find(name)] }
            return try await accountsAwaitingLinks()
        }
        let (provisioning, token) = (
            AccountProvisioning(as: roles(caller)), caller.serviceToken?.id
        )
        let days = Int64(AccountAdministration.invitationDays)
        if request.send == true {
            try waiting { try Mailer(accountService).checkAvailable() }
            let mailer = try invitationMailer(language: request.language)
            let again = request.resend == true || request.name != nil
            let outcomes = try inBatches(candidates, name: \.userID.raw, step: "sending", progress)
            { account in
                try await mailer.sendSignInLink(to: account, again: again) {
                    try await provisioning.signInLink(of: account.userID, serviceToken: token)
                }
            }
            guard request.name == nil || outcomes == [.queued] else {
                throw AdminFailure.badArgument(
                    "The account has no usable email address, is locked or is in use. See `warbler user show`."
                )
            }
            var response = SignInLinksResponse(validDays: days, links: [])
            response.emailed = Int64(outcomes.count { $0 == .queued })
            response.alreadyEmailed = Int64(outcomes.count { $0 == .alreadySent })
            response.notEmailed = zip(candidates, outcomes).filter { $0.1 == .skipped }.map {
                $0.0.userID.raw
            }
            return response
        }
        let links = try inBatches(candidates, name: \.userID.raw, step: "creating links", progress)
        {
            account -> SignInLink? in
            guard
                let link = try await provisioning.signInLink(
                    of: account.userID,
                    serviceToken: token
                )
            else { return nil }
            return try SignInLink(
                userID: account.userID,
                displayName: account.profile().displayName,
                email: account.email(),
                link: link
            )
        }.compactMap { $0 }
        guard request.name == nil || !links.isEmpty else {
            throw AdminFailure.badArgument(
                "This account is not waiting for its first sign-in. Use `warbler user recover`."
            )
        }
        return SignInLinksResponse(validDays: days, links: links)
    }

    /// Runs `body` for all items with limited concurrency, and returns the results in order.
    private func inBatches<Item: Sendable, Value: Sendable>(
        _ items: [Item],
        name: (Item) -> String,
        step: String,
        _ progress: (JSONValue) -> Void,
        _ body: @escaping @Sendable (Item) async throws -> Value
    ) throws -> [Value] {
        // The accounts of one partition share their read barriers and their rounds of replication.
        let accounts = AccountAdministration(accountService)
        let homes = items.map { item in
            (try? accounts.userID(name(item))).map { gateway.node.partition(of: $0) }
                ?? .control
        }
        var values: [(Int, Value)] = []
        for batch in items.indices.sorted(by: { homes[$0] < homes[$1] }).evenBatches(
            ofAtMost: Self.batchSize
        ) {
            values += try waiting { () -> [(Int, Value)] in
                try await withThrowingTaskGroup(of: (Int, Value).self) { group in
                    for index in batch { group.addTask { (index, try await body(items[index])) } }
                    var results: [(Int, Value)] = []
                    for try await result in group { results.append(result) }
                    return results
                }
            }
            progress([
                "step": .string(step), "accounts": .string("\(values.count) of \(items.count)"),
            ])
        }
        return values.sorted { $0.0 < $1.0 }.map { $0.1 }
    }
}
