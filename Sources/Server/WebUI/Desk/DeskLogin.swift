import Accounts
import AuditLog
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Reading

/// `warbler login`: the device grant (RFC 8628), with one step more. The page gives who approves an *answer*, and only a
/// terminal that brings it gets a token. So whoever sends their code to a victim has nothing when that says yes.
extension Endpoint {
    static let deviceAuthorization = Endpoint(
        .post,
        "/warbler/device",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        rate: .loginPerAddress,
        body: .filter,
        work: .oauth { call in
            guard try OAuthFields(call.request.formItems).need("client_id") == "warbler" else {
                throw OAuthRefusal(
                    .invalidClient,
                    "The device authorization grant is available only to the Warbler CLI."
                )
            }
            guard let issuer = call.settings.oauth?.issuer else {
                throw OAuthRefusal(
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
    func deskToken(_ fields: OAuthFields) async throws -> HTTPResponse {
        try admit(nil, at: .admin)
        let grant = accounts.deviceGrant
        guard let code = grant.userCode(of: try fields.need("device_code"), now: time) else {
            throw OAuthRefusal(
                .expiredToken,
                "The login request has expired. Run `warbler login` again."
            )
        }
        // The same for a wrong answer: nobody learns that their victim said yes.
        let pending = OAuthRefusal(
            .authorizationPending,
            """
            The confirmation code is incorrect, or the login is not yet authorised in the \
            browser.
            """
        )
        guard let answer = fields["confirmation_code"].map(DeviceGrant.plain) else { throw pending }
        try gateway.take([
            .init(.loginPerAddress, ByteString(request.remoteAddress.network.description)),
            .init(.failedLogin, ByteString("desk \(code)")),
        ])
        guard let approval = try await gateway.reading.deskApproval(of: code),
            Call.isEqual(answer, grant.answer(to: code, by: approval.userID))
        else { throw pending }
        let person = try await gateway.holder(approval.userID)
        try admit(person.role, at: .admin)
        guard person.role.isPrivileged, person.obstacle == nil else {
            throw OAuthRefusal(
                .accessDenied,
                "This account has no active administrative role. Contact an owner of the server."
            )
        }
        let end = time.adding(milliseconds: DeviceGrant.loginLifetime)
        let token = grant.token(
            for: .init(
                userID: person.userID,
                passwordVersion: approval.passwordVersion,
                tenure: person.row.tenure
            ),
            until: end,
            nonce: gateway.node.random(Cipher.nonceCount)
        )
        let login = ExpiringName(AccessToken.mac(token, key: gateway.node.tokenKey), until: end)
        try await perform(
            .openDeskLogin(OpenDeskLogin(code, approval, login: login)),
            as: "login",
            by: person
        )
        return HTTPResponse(oauth: [
            "access_token": .string(token), "token_type": "Bearer",
            "expires_in": .integer(Int64(DeviceGrant.loginLifetime / 1_000)),
            "user_id": .string(person.userID.raw), "role": .string(person.role.name),
        ])
    }

    /// Nothing happens for a token of another kind, or one that is void already.
    func closeDeskLogin(_ token: String) async throws {
        guard let person = try await accounts.deskHolder(of: token) else { return }
        let end = CloseDeskLogin(
            userID: person.userID,
            tokenMAC: AccessToken.mac(token, key: gateway.node.tokenKey)
        )
        try await perform(.closeDeskLogin(end), as: "logout", by: person)
    }

    private func perform(
        _ action: Command.Action,
        as name: String,
        by person: RoleHolder
    ) async throws {
        let act = AuditAct(
            name,
            actor: ByteString(person.userID),
            role: person.role.name,
            address: request.remoteAddress.description,
            details: [AuditDetail("method", "cli")]
        )
        let home = partition(of: person.userID)
        _ = try await AuditScope.recording(act) { [gateway] in
            try await gateway.perform(action, in: home)
        }
    }
}
