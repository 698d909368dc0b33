import Credentials
import Encryption
import HTTPService
import Homeserver
package import MatrixModel
import Platform
import Primitives
import Queries

/// The first half of admission, which identifies the caller. It charges only the caller's network
/// and the presented credential, never a user.
extension Call {
    /// Handles a new request on its event loop. A cached session needs no task.
    mutating func authenticateAndAdmit(_ responder: Responder) {
        responder.trace.enter(.admission)
        #if TEST_FEATURE_LEVEL
        if BrokenRelease.failsRequest() {
            return responder.respond(gateway.response(to: .internalError))
        }
        #endif
        do throws(MatrixError) {
            guard gateway.admits(request, to: endpoint) else {
                gateway.countBlockedRequest(from: request.remoteAddress)
                throw .addressNotAllowed
            }
            guard !gateway.importGate.isImporting else { throw .importing }
            guard !gateway.hasAutonomyEnded else { throw .autonomyEnded }
            if let verifier = endpoint.verifier { return try admitHolder(of: verifier, responder) }
            let (caller, isRequired) = (endpoint.descriptor.caller, gateway.requiresToken(endpoint))
            guard isRequired || caller == .anyoneOrUser || caller == .anyoneOrService,
                let token = gateway.token(of: request)
            else {
                guard !isRequired else { throw gateway.missingToken(in: request, to: endpoint) }
                return admitAndStart(responder, at: time)
            }
            // These clients keep retrying, and must not use up their network's limit on guesses.
            if caller != .anyoneOrService, gateway.node.installationMark.issuer(of: token) == .other
            {
                throw .otherInstallation
            }
            let mac = try? gateway.mac(of: token)
            if mac == nil, AppServiceRegistration.canBeToken(token) {
                return admitServiceOrImported(withToken: token, responder)
            }
            guard caller != .anyoneOrService else { return admitAndStart(responder, at: time) }
            guard let mac else { throw .unknownToken() }
            try admitSession(of: mac, responder)
        } catch {
            refuseAdmission(error, responder)
        }
    }

    private mutating func admitSession(of mac: TokenMAC, _ responder: Responder) throws(MatrixError)
    {
        let (known, now) = (gateway.sessions.session(of: mac.digest), time)
        if let session = known, session.recheckAt > now,
            gateway.tokenFreshness.isFresh(mac.partition), mac.service == nil
        {
            setCaller(Authenticated(session: session, mac: mac))
            return admitAndStart(responder, at: now)
        }
        admitLater(responder) { call in
            // A token that this node stores is not a guess. After a restart, all devices behind an
            // address present such tokens at once.
            let isGuess = known == nil && !call.gateway.isStored(mac)
            if isGuess { try call.gateway.limit(.unknownToken, call.network) }
            // The local state store, like the cache, may still hold a token that was revoked on
            // another node.
            let session = try await call.gateway.confirmedSession(mac)
            if isGuess { call.gateway.limiter.refund(.unknownToken, call.network) }
            call.setCaller(Authenticated(session: session, mac: mac))
        }
    }

    private func admitServiceOrImported(withToken token: String, _ responder: Responder) {
        admitLater(responder) { call in
            // A login ignores an unknown token, which a client may have kept from another server.
            guard endpoint.descriptor.caller != .anyoneOrService else {
                _ = try await call.identifyService(token)
                return
            }
            if try await call.identifyImported(token) { return }
            if try await call.identifyService(token) { return }
            // The search for a service has charged the guess, and has updated the control partition.
            guard try await call.identifyImported(token) else { throw MatrixError.unknownToken() }
        }
    }

    private func admitHolder(
        of verifier: CredentialVerifier<Void>,
        _ responder: Responder
    ) throws(MatrixError) {
        // Verification can need a read barrier. Each credential has its own limit for that in each
        // network, so a valid one is not blocked by guesses, or by a copy that an IP rule refuses.
        if let secret = verifier.secret(self, ()) {
            let digest = hexadecimal(Cipher.sha256(Array(secret.utf8)))
            try gateway.limit(.other, ByteString("credential \(digest) \(network.raw)"))
        }
        admitLater(responder) { call in
            do {
                _ = try await call.identifyHolder(verifier)
            } catch let error as MatrixError where error.status < 500 {
                try gateway.limit(.other, network)
                throw error
            }
        }
    }

    /// Identifies the caller on the request threads, and then admits the request.
    private func admitLater(
        _ responder: Responder,
        _ identify: @escaping @Sendable (inout Call) async throws -> Void
    ) {
        gateway.startTask(for: self, responder, on: gateway.executor) {
            responder.trace.enter(.admission)
            var call = self
            try await identify(&call)
            call.admitAndStart(responder, at: time)
            return nil
        }
    }

    private mutating func setCaller(_ caller: Authenticated) {
        authenticated = caller
        restrictions = Restrictions(
            isLocked: caller.session.isLocked,
            isSuspended: caller.session.isSuspended
        )
    }

    /// Returns false if the local replica has no such imported token.
    private mutating func identifyImported(_ token: String) async throws -> Bool {
        guard let translation = try gateway.importedTokens.lookUp(token) else { return false }
        let mac = try gateway.mac(of: translation.token)
        setCaller(Authenticated(session: try await gateway.confirmedSession(mac), mac: mac))
        return true
    }

    /// Returns false if no service has the token.
    private mutating func identifyService(_ token: String) async throws -> Bool {
        let service = try await gateway.caller(
            withAppServiceToken: token,
            of: request,
            assertsIdentity: endpoint.descriptor.caller != .anyoneOrService
        )
        if let service { setCaller(service) }
        return service != nil
    }

    /// Returns false if the caller is anonymous.
    private mutating func identifyHolder(_ verifier: CredentialVerifier<Void>) async throws -> Bool
    {
        guard let found = try await verifier.verify(self, ()) else { return false }
        restrictions = Restrictions(of: try gateway.reading.localView().account(found.userID))
        // A refusal needs a read barrier, because another node may have just lifted the lock.
        if restrictions.isLocked || restrictions.isSuspended {
            restrictions = Restrictions(of: try await gateway.account(found.userID))
        }
        holder = found
        return true
    }

    /// Throws if the credential has been revoked since the request was admitted, or if a lock, a
    /// suspension or an IP rule now forbids the request. It charges no limit of the caller.
    package func reconfirm() async throws(MatrixError) {
        var current = self
        do throws(any Error) {
            guard try await current.identifyAgain() else { throw MatrixError.unknownToken() }
        } catch {
            throw gateway.matrixError(of: error, request.template)
        }
        try current.checkOrigin()
        try current.checkPermitted()
        if current.isExternal, !isExternal {
            throw .unavailable("The account has changed. Try again.")
        }
        // The handler has decided what it may publish from the earlier state of the account.
        if current.restrictions.isSuspended, !restrictions.isSuspended,
            endpoint.descriptor.rate == .message
        {
            throw .suspended
        }
    }

    private mutating func identifyAgain() async throws -> Bool {
        if holder != nil, let verifier = endpoint.verifier {
            return try await identifyHolder(verifier)
        }
        if appService != nil { return try await identifyService(gateway.token(of: request) ?? "") }
        if let mac = authenticated?.mac {
            setCaller(Authenticated(session: try await gateway.confirmedSession(mac), mac: mac))
        }
        return true
    }
}

/// The state of an account that limits what its credentials may do.
struct Restrictions: Sendable {
    let isLocked: Bool
    let isSuspended: Bool
}

extension Restrictions {
    fileprivate init(of account: AccountView?) {
        // The lock of a bot account only prevents logins.
        isLocked = account.map { $0.isDeactivated || !$0.locks.isSubset(of: .integration) } ?? true
        isSuspended = account?.isSuspended == true
    }
}
