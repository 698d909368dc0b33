import Accounts
import AdminProtocol
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries
import UnicodeText

/// The commands that list and inspect accounts.
extension AdminCommands {
    func listUsers(_ request: UserListRequest) throws -> UserListResponse {
        let paging = try Paging(search: request.search, after: request.after, limit: request.limit)
        let inactivity = try Paging.inactivity(days: request.inactiveDays)
        if let role = request.role, Role(name: role) == nil {
            let names = Role.allCases.map(\.name).joined(separator: ", ")
            throw AdminFailure.badArgument("The argument `role` must be one of: \(names).")
        }
        return try waiting { [gateway] in
            let groups = try await gateway.reading.latestGroups(.confirmedIfReachable)
            let (view, now) = (groups.view, gateway.time)
            let needsActivity = inactivity != nil || request.sort == .activity
            let activity = needsActivity ? try view.lastActivityByUser() : [:]
            let needsNames = !paging.search.isEmpty || request.sort == .name
            let names = needsNames ? try view.displayNames() : [:]
            var found = try view.listedAccounts()
            if let name = request.group {
                let members = Set(try groups.listedMembers(of: groups.group(named: name)))
                found = found.filter { members.contains($0.userID) }
            }
            if request.nearLimit == true {
                let users = try accountService.usersNearLimits()
                found = found.filter { users.contains($0.userID) }
            }
            if let inactivity {
                found = found.filter {
                    (activity[$0.userID] ?? $0.createdAt).adding(milliseconds: inactivity) <= now
                }
            }
            let query = SearchQuery(paging.search)
            if let address = EmailAddress(paging.search) {
                let owner = try await EmailDirectory(accountService).owner(
                    of: address,
                    .confirmedIfReachable
                )
                found = found.filter { $0.userID == owner }
            } else if !query.isEmpty {
                // All user IDs have the same server name, so only a complete ID is compared with it.
                let comparesServer = paging.search.contains(":")
                found = found.filter {
                    let id = comparesServer ? $0.userID.raw : "@\($0.userID.localpart)"
                    return query.matches(SearchText(id, names[$0.userID]))
                }
            }
            found = try filter(found, by: request, in: view)
            let page = paging.page(of: found, descending: request.descending == true) { account in
                let id = account.userID
                return switch request.sort ?? .id {
                case .id: ListPosition(id)
                case .name: ListPosition(id, name: names[id] ?? String(id.localpart))
                case .created: ListPosition(id, number: account.createdAt.milliseconds)
                case .activity: ListPosition(id, number: activity[id]?.milliseconds ?? 0)
                }
            }
            let groupsByUser = try groups.groupsByUser()
            let users = try page.items.compactMap { try view.account($0.userID) }.map { account in
                var user = try summary(of: account, account.factors())
                user.groups = groupsByUser[account.userID]?.map(\.name) ?? []
                user.lastActiveAt = try view.lastActivity(of: account.userID).map {
                    Int64($0.milliseconds)
                }
                return user
            }
            return UserListResponse(users: users, total: found.count, next: page.next)
        }
    }

    /// Applies the filters for the role, the kind, the status and the factors. The last two read all
    /// accounts.
    private func filter(
        _ accounts: [ListedAccount],
        by request: UserListRequest,
        in view: ReadView
    ) throws -> [ListedAccount] {
        let found = accounts.filter { account in
            if let role = request.role, gateway.role(of: account.userID).name != role {
                return false
            }
            return request.kind == nil || account.kind.fields.kind == request.kind
        }
        guard request.status != nil || request.exposed == true || request.withoutMFA else {
            return found
        }
        let users = Set(found.map(\.userID))
        let known = request.status == nil ? [] : try view.usersWithLoginRows()
        return try view.accounts().filter { account in
            guard users.contains(account.userID) else { return false }
            if let status = request.status,
                try account.status(hasLoginRows: known.contains(account.userID)) != status
            {
                return false
            }
            if request.exposed == true, try !LoginRules(gateway).isExposed(account) { return false }
            guard request.withoutMFA else { return true }
            return try !account.isDeactivated && !account.isServerNoticesUser
                && !account.factors().requiresSecondFactor
        }.map(ListedAccount.init)
    }

    func showUser(_ request: NameRequest, as role: Role) throws -> UserResponse {
        try waiting { [gateway] in
            let account = try await AccountAdministration(accountService).find(
                request.name,
                .confirmedIfReachable
            )
            let (factors, rooms) = try (account.factors(), account.roomsJoined())
            let devices = try account.devices().map { device in
                DeviceSummary(
                    id: device.id.raw,
                    name: device.name,
                    createdAt: Int64(device.createdAt.milliseconds),
                    lastUsedAt: Int64(try account.lastUse(of: device).milliseconds),
                    paused: try account.session(on: device.id).flatMap {
                        gateway.pause(of: $0.owner)
                    }
                    .map { _ in true }
                )
            }
            var user = try summary(of: account, factors)
            user.lastActiveAt = devices.map(\.lastUsedAt).max()
            user.groups = try await GroupAdministration(gateway).groupNames(of: account.userID)
            var response = UserResponse(
                summary: user,
                authenticatorApp: factors.authenticator != nil,
                passkeys: Int64(factors.passkeys.count),
                recoveryCodes: Int64(factors.recoveryCodes.count),
                appPasswords: factors.appPasswords.map(\.name),
                linkedIdentities: linked(factors),
                devices: devices,
                roomsJoined: Int64(rooms.count)
            )
            let backup = try gateway.reading.localView().keyBackup(of: account.userID, nil)
            response.keyBackup = (backup?.row.count ?? 0) > 0
            if account.providerExpiry != .distantFuture {
                response.directoryExpiresAt = Int64(clamping: account.providerExpiry.milliseconds)
            }
            if response.summary.email != nil {
                response.emailBlocked = try account.emailRow().isBlocked
            }
            if role.has(.moderateRooms) { response.rooms = joinedRooms(rooms) }
            return response
        }
    }

    /// Describes rooms from the local replicas. The console reads an account before it locks the
    /// account, so an unavailable room must not cause an error.
    private func joinedRooms(_ ids: [RoomID]) -> [JoinedRoom] {
        let view = gateway.reading.localView()
        return ids.map { id in
            var joined = JoinedRoom(roomID: id)
            joined.name = view.title(of: id)
            joined.kind = try? view.room(id)?.kind()
            return joined
        }.sorted { ($0.name ?? "\u{10FFFF}") < ($1.name ?? "\u{10FFFF}") }
    }

    private func summary(of account: AccountView, _ factors: Factors) throws -> UserSummary {
        var summary = UserSummary(
            userID: account.userID,
            createdAt: Int64(account.createdAt.milliseconds),
            role: gateway.role(of: account.userID).name,
            deactivated: account.isDeactivated,
            locked: !account.locks.subtracting(.expired).isEmpty,
            suspended: account.isSuspended,
            mfaEnabled: factors.requiresSecondFactor,
            note: account.isServerNoticesUser
                ? "server notices user" : account.isIntegration ? "bot of an integration" : nil
        )
        summary.displayName = try account.profile().displayName
        summary.email = try account.email()
        (summary.kind, summary.expiresAt) = account.kind.fields
        summary.region = AccountRegions(gateway).region(of: account.userID)
        summary.status = try account.status()
        if account.hasPendingLock { summary.lockPending = true }
        return summary
    }
}

extension AccountView {
    /// - Parameter hasLoginRows: False if `usersWithLoginRows` omits the account.
    fileprivate func status(hasLoginRows: Bool = true) throws -> UserStatus {
        if isDeactivated { return .deactivated }
        if isServerNoticesUser || isIntegration { return .system }
        if !locks.isEmpty { return locks == .expired ? .expired : .locked }
        if isSuspended { return .suspended }
        if isBridged || !networks.isEmpty { return .active }
        // An administrator who uses only the console or the CLI has no device, but a second factor.
        let isUsed = try hasLoginRows && (hasSignedIn || factors().requiresSecondFactor)
        return isUsed ? .active : .neverSignedIn
    }
}
