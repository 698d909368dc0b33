import Accounts
import AuditLog
import Commands
import Credentials
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The endpoints of `warbler login`, which uses the device authorization grant (RFC 8628) with one
/// additional step.
///
/// The page shows the approving user a confirmation code, and only a terminal that presents that
/// code receives a token. An attacker who sends a user code to a victim therefore gains nothing
/// from the victim's approval alone.
extension Endpoint {
    static let deviceAuthorization = Endpoint(
        .post,
        "/warbler/device",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        from: .admin,
        counts: .request,
        rate: .loginPerAddress,
        body: .filter,
        work: .oauth { call in
            guard try OAuthFields(call.request.formItems).requiredValue("client_id") == "warbler"
            else {
                throw OAuthError(
                    .invalidClient,
                    "The device authorization grant is available only to the Warbler CLI."
                )
            }
            guard let issuer = call.settings.oauth?.issuer else {
                throw OAuthError(
                    .invalidRequest,
                    """
                    Remote login needs the login page. Set `server.public_base_url` and enable \
                    OAuth.
                    """
                )
            }
            let codes = call.accounts.deviceGrant.codes(
                for: call.request.remoteAddress.household.description,
                now: call.time,
                random: call.gateway.node.random
            )
            let shown = Base32.grouped(codes.userCode, by: "-")
            return HTTPResponse(oauth: [
                "device_code": .string(codes.deviceCode), "user_code": .string(shown),
                "verification_uri": .string("\(issuer)device"),
                "verification_uri_complete": .string("\(issuer)device?user_code=\(shown)"),
                "expires_in": .integer(Int64(DeviceGrant.codeLifetime / 1_000)),
            ])
        }
    )
}

extension AccountCall {
    func cliLoginToken(_ fields: OAuthFields) async throws -> HTTPResponse {
        try admit(nil, at: .admin)
        let grant = accounts.deviceGrant
        guard let code = grant.userCode(of: try fields.requiredValue("device_code"), now: time)
        else {
            throw OAuthError(
                .expiredToken,
                "The login request has expired. Run `warbler login` again."
            )
        }
        // A wrong confirmation code gets the same error, so an attacker cannot find out that the
        // victim has approved.
        let pending = OAuthError(
            .authorizationPending,
            """
            The confirmation code is incorrect, or the login is not yet authorised in the \
            browser.
            """
        )
        guard let confirmationCode = fields["confirmation_code"].map(DeviceGrant.normalized) else {
            throw pending
        }
        try gateway.take([
            .init(.loginPerAddress, base.network),
            .init(.failedLogin, ByteString("desk \(code)")),
        ])
        guard let approval = try await gateway.reading.deviceCodeApproval(of: code) else {
            throw pending
        }
        guard try await isConfirmationCode(confirmationCode, to: code, by: approval.userID) else {
            reportLogin(.wrongToken, of: approval.userID)
            throw pending
        }
        let holder = try await RoleDirectory(gateway).holder(approval.userID)
        try admit(holder.role, at: .admin)
        guard holder.role.isPrivileged, holder.restriction == nil else {
            throw OAuthError(
                .accessDenied,
                "This account has no active administrative role. Contact an owner of the server."
            )
        }
        let end = time.adding(milliseconds: DeviceGrant.loginLifetime)
        let token = grant.token(
            for: .init(
                userID: holder.userID,
                passwordVersion: approval.passwordVersion,
                tenure: holder.row.roleGeneration
            ),
            until: end,
            nonce: gateway.node.random(Cipher.nonceCount)
        )
        let login = ExpiringName(AccessToken.mac(token, key: gateway.node.tokenKey), until: end)
        try await perform(
            .openCLILogin(OpenCLILogin(code, approval, login: login)),
            as: "login",
            by: holder
        )
        return HTTPResponse(oauth: [
            "access_token": .string(token), "token_type": "Bearer",
            "expires_in": .integer(Int64(DeviceGrant.loginLifetime / 1_000)),
            "user_id": .string(holder.userID.raw), "role": .string(holder.role.name),
        ])
    }

    /// Returns the 40-bit code that the approving user enters in the terminal. An attacker who sent
    /// the user code to a victim cannot see it.
    func issueConfirmationCode(
        to code: String,
        for approval: DeviceCodeApproval
    ) async throws -> String {
        let text = Base32.encode(gateway.node.random(5))
        let hash = CredentialHash(.cliConfirmation, of: approval.userID, "\(code) \(text)".utf8)
        try await IssuedCredentials(gateway.commands).recordIssue(
            of: hash,
            until: approval.expiresAt
        )
        return text
    }

    private func isConfirmationCode(
        _ text: String,
        to code: String,
        by user: UserID
    ) async throws -> Bool {
        let hash = CredentialHash(.cliConfirmation, of: user, "\(code) \(text)".utf8)
        return try await IssuedCredentials(gateway.commands).hasIssued(hash)
    }

    /// Ends a remote CLI login. Does nothing for another kind of token or for one that is already
    /// invalid.
    func closeCLILogin(_ token: String) async throws {
        guard let holder = try await accounts.cliLoginHolder(of: token) else { return }
        let end = CloseCLILogin(
            userID: holder.userID,
            tokenMAC: AccessToken.mac(token, key: gateway.node.tokenKey)
        )
        try await perform(.closeCLILogin(end), as: "logout", by: holder)
    }

    private func perform(
        _ action: Command.Action,
        as name: String,
        by holder: RoleHolder
    ) async throws {
        let event = AuditEvent(
            name,
            actor: ByteString(holder.userID),
            role: holder.role.name,
            address: request.remoteAddress.description,
            details: [AuditDetail("method", "cli")]
        )
        let home = partition(of: holder.userID)
        _ = try await AuditScope.recording(event) { [gateway] in
            try await gateway.perform(action, in: home)
        }
    }
}
