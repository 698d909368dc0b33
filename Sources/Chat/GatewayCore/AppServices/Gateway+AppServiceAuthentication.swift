import AuditLog
import Credentials
import Encryption
import HTTPService
import Homeserver
package import MatrixModel
import Primitives
import Projections
package import Queries

/// Authenticates application services
/// (<https://spec.matrix.org/v1.19/application-service-api/#client-server-api-extensions>).
///
/// A service uses its `as_token`, or the access token of a login that it has performed. Every
/// request with either token confirms that the service is still active.
extension Gateway {
    private static let loginTokenPrefix = "appservice_"

    /// Returns an access token for a device that a service logs in, and the MAC to store.
    ///
    /// The token names the service. The MAC covers that name, so the service cannot remove it.
    package func mintToken(for service: Integration, as user: UserID) -> (String, [UInt8]) {
        let secret = node.installationMark.applied(to: node.random(AccessToken.secretCount))
        let inner = AccessToken.mint(.access, node.partition(of: user), secret: secret)
        let token = Self.loginTokenPrefix + AppServiceCredential(of: service).text + inner
        return (token, AccessToken.mac(token, key: node.tokenKey))
    }

    /// Parses a token from `mintToken`. Returns nil for any other text.
    func mac(ofAppServiceLogin token: String) -> TokenMAC? {
        guard token.hasPrefix(Self.loginTokenPrefix) else { return nil }
        let rest = token.dropFirst(Self.loginTokenPrefix.count)
        guard let service = AppServiceCredential(rest.prefix(AppServiceCredential.textCount)),
            let partition = AccessToken.partition(
                of: String(rest.dropFirst(AppServiceCredential.textCount))
            ), storesAccounts(partition)
        else { return nil }
        let mac = AccessToken.mac(token, key: node.tokenKey)
        return TokenMAC(bytes: mac, digest: Digest(mac), partition: partition, service: service)
    }

    /// Returns a service as it was at most 500 ms ago. Throws unless the service is active and the
    /// credential is its current one.
    ///
    /// - Parameter suffices: Returns false for a registration that would refuse the request. The
    ///   service is then read again after a read barrier.
    func activeAppService(
        _ credential: AppServiceCredential,
        suffices: (Integration) -> Bool
    ) async throws -> Integration {
        var found = try await IntegrationStore(self).confirmedIntegration(credential.id)
        if let local = found, AppServiceCredential(of: local) != credential || !suffices(local) {
            // Another node may have just rotated the token or added a namespace.
            found = try await IntegrationStore(self).latestIntegrations().first {
                $0.id == credential.id
            }
        }
        guard let service = found, AppServiceCredential(of: service) == credential else {
            throw MatrixError.unknownToken()
        }
        guard service.isActive else {
            throw MatrixError.forbidden("An administrator has paused this application service.")
        }
        for sender in try service.accounts.compactMap(reading.localView().account)
        where sender.isDeactivated || sender.isSuspended || !sender.locks.isEmpty {
            throw MatrixError.forbidden("An administrator has disabled the sender of this service.")
        }
        return service
    }

    /// Returns the caller of a request whose token may be an `as_token`, or nil if no service has
    /// this token.
    ///
    /// - Parameter assertsIdentity: Whether the parameters `user_id` and `device_id` apply.
    func caller(
        withAppServiceToken token: String,
        of request: HTTPRequest,
        assertsIdentity: Bool
    ) async throws -> Call.Authenticated? {
        let mac = AccessToken.mac(token, key: node.tokenKey)
        let network = anonymousPrincipal(of: request)
        guard
            let known = try await integration(.applicationService, withTokenMAC: mac, from: network)
        else { return nil }
        let credential = AppServiceCredential(of: known)
        // The user of a login or a registration is in the body, and so is not known yet.
        let service = try await activeAppService(credential) { local in
            assertsIdentity
                && request.query("user_id").flatMap { UserID($0) }.map(local.covers) != false
        }
        let session =
            assertsIdentity
            ? try await assertedSession(in: request, of: service)
            : try await session(of: service.row.account, on: nil, for: service)
        return Call.Authenticated(
            session: session,
            mac: TokenMAC(
                bytes: mac,
                digest: Digest(mac),
                partition: session.partition,
                service: credential
            ),
            appService: service
        )
    }

    /// Returns whether a service that may act as an account may also use and manage its devices.
    /// A shared namespace does not give it the devices of ordinary users or of another service.
    package func ownsDevices(of account: AccountView, _ service: Integration) -> Bool {
        guard account.isBridged else { return false }
        return service.owns(account.userID)
            || integrations.readable?.contains { $0.owns(account.userID) } == false
    }

    private func assertedSession(
        in request: HTTPRequest,
        of service: Integration
    ) async throws -> Session {
        guard let user = UserID(request.query("user_id") ?? service.sender.raw),
            service.covers(user)
        else { throw MatrixError.forbidden("This user is not in the service's namespace") }
        let device = request.query("device_id") ?? request.query("org.matrix.msc3202.device_id")
        guard let device else { return try await session(of: user, on: nil, for: service) }
        guard let deviceID = DeviceID(device) else { throw MatrixError.unknownAssertedDevice }
        return try await session(of: user, on: deviceID, for: service)
    }

    private func session(
        of user: UserID,
        on device: DeviceID?,
        for service: Integration
    ) async throws -> Session {
        let partition = node.partition(of: user)
        func session(in view: ReadView) throws -> Session {
            guard let account = try view.account(user), !account.isDeactivated,
                service.mayAct(as: account)
            else {
                throw MatrixError.forbidden("The application service has not registered this user")
            }
            if let device {
                guard ownsDevices(of: account, service) else { throw MatrixError.deviceNotOwned }
                guard try account.device(device) != nil else {
                    throw MatrixError.unknownAssertedDevice
                }
            }
            if !account.isBridged {
                let name = AuditDetail("integration", service.row.name)
                count(AuditEvent("appservice.act", details: [name]), of: user, from: nil)
            }
            return Session(
                userID: user,
                deviceID: device ?? .ofAppService,
                keyID: account.keyID,
                partition: partition,
                isLocked: !account.locks.isEmpty,
                isSuspended: account.isSuspended,
                isExternal: account.kind.isExternal
            )
        }
        // A refusal needs a read barrier, because another node may have just created the account.
        if tokenFreshness.isFresh(partition), let local = try? session(in: reading.localView()) {
            return local
        }
        let view = try await reading.latest([user])
        guard try view.account(user)?.replacesLostAccount == true else {
            return try session(in: view)
        }
        // A bridge remembers which users it has registered, so it does not register them again.
        _ = try await adoptLostAccount(user, for: service)
        return try session(in: await reading.latest([user]))
    }
}

extension DeviceID {
    /// The device of a request with an `as_token` that names no device. No such device is stored.
    package static let ofAppService = DeviceID(trusted: "application-service")
}

extension MatrixError {
    /// A service could otherwise take over or delete a device without authentication.
    package static let deviceNotOwned = MatrixError.forbidden(
        "An application service cannot use an existing device of a user that it does not own. "
            + "Omit device_id."
    )

    fileprivate static let unknownAssertedDevice = MatrixError(
        .unknownDevice,
        "The user has no device with this ID",
        status: 400
    )
}

extension Call {
    /// The application service whose `as_token` authenticated the request.
    package var appService: Integration? { authenticated?.appService }

    /// Whether the token is the `as_token` of a service, or belongs to a login of a service.
    package var isFromAppService: Bool { authenticated?.mac.service != nil }

    /// Throws unless the endpoint accepts a service that acts as the session's user.
    func checkOpenToAppService() throws(MatrixError) {
        switch endpoint.descriptor.caller {
        case .anyone, .anyoneOrUser, .anyoneOrService, .userOrService, .directoryReader,
            .profileReader:
            return
        case .userOnly: throw .forbidden("An application service cannot use this endpoint")
        case .userOrBridgedUser:
            // Authentication has just read the account, and the kind of an account never changes.
            let id = authenticated?.mac.service?.id
            if let account = try gateway.reading.localView().account(user),
                let service = appService ?? gateway.integrations.all.first(where: { $0.id == id }),
                gateway.ownsDevices(of: account, service)
            {
                return
            }
            throw .forbidden(
                "An application service can change the encryption keys of only its own users."
            )
        }
    }

    /// Whether an application service acts as its sender, or is registered without rate limits.
    package var isExemptFromLimits: Bool {
        guard let service = appService else { return false }
        return service.isSender(user) || service.appService?.isRateLimited == false
    }

    /// Takes `cost` from the caller's token bucket, unless the caller is exempt from rate limits.
    package func limit(_ kind: RateKind, cost: Double = 1) throws(MatrixError) {
        if !isExemptFromLimits { try gateway.limit(kind, user, cost: cost) }
    }
}
