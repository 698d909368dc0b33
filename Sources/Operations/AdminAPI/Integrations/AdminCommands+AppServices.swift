import AdminProtocol
import Commands
import Configuration
import GatewayCore
import Homeserver
import Integrations
import MatrixModel
import Primitives
import Queries

/// The commands that add, test and change the tokens of application services.
extension AdminCommands {
    func previewAppService(
        _ request: AppServicePreviewRequest
    ) throws(AdminFailure) -> AppServiceResponse {
        let registration = try AppServiceRegistration(text: request.registration)
        return try review(registration, name: request.name ?? registration.defaultName)
    }

    func addAppService(
        _ request: AppServiceAddRequest,
        by caller: AdminCaller
    ) throws(AdminFailure) -> AppServiceResponse {
        let registration = try AppServiceRegistration(text: request.registration)
        let response = try review(registration, name: request.name)
        // The dispatcher has required approval according to `broad`, for the text of `reach`.
        guard request.broad == response.broad, request.reach.sameBytes(as: response.reach) else {
            throw .badArgument(
                "The arguments `broad` and `reach` do not match the registration. Copy them from "
                    + "the result of appservice.preview."
            )
        }
        let owner = caller.integrationOwner
        try waiting { [gateway] in
            let added = try await BotAccounts(gateway).addAppService(
                registration,
                name: request.name,
                owner: owner
            )
            // A user may have registered between the review and the reservation of the namespace.
            let view = try await gateway.reading.latestOfShared()
            let latecomer = try view.anyUser {
                registration.users.isExclusive($0) && (try? view.account($0))?.isBridged != true
            }
            guard let latecomer else { return }
            let removal = AuditEvent("integration.remove", subject: ByteString(request.name))
            try await AuditScope.recording(removal) {
                try await BotAccounts(gateway).removeIntegration(added.id)
            }
            throw Self.conflict(with: latecomer.raw)
        }
        return response
    }

    func rotateAppService(
        _ request: AppServiceRotateRequest
    ) throws(AdminFailure) -> IntegrationStateResponse {
        let registration = try AppServiceRegistration(text: request.registration)
        return try waiting { [gateway] in
            let service = try await IntegrationStore(gateway).appService(named: request.name)
            try await BotAccounts(gateway).rotateTokens(of: service, to: registration)
            return IntegrationStateResponse(name: request.name, state: service.state)
        }
    }

    func pingAppService(_ request: NameRequest) throws(AdminFailure) -> AppServicePingResponse {
        try waiting { [gateway] in
            let service = try await IntegrationStore(gateway).appService(named: request.name)
            let duration = try await gateway.appServices.ping(service)
            return AppServicePingResponse(name: request.name, durationMs: Int64(duration))
        }
    }

    private static func conflict(with name: String) -> MatrixError {
        MatrixError(
            .exclusive,
            "An exclusive namespace of the registration matches \(name), which already exists. "
                + "Choose another prefix in the configuration of the service."
        )
    }

    /// Describes a registration, and throws if the server cannot accept it.
    private func review(
        _ registration: AppServiceRegistration,
        name: String
    ) throws(AdminFailure) -> AppServiceResponse {
        try waiting { [gateway] in
            let existing = try await IntegrationStore(gateway).latestIntegrations()
            try IntegrationStore(gateway).requireIntegrations()
            if let error = SetIntegration.rejection(ofAdding: name, to: existing.map(\.row)) {
                throw error
            }
            for other in existing {
                guard let service = other.appService,
                    service.users.sharesExclusivePattern(with: registration.users)
                        || service.aliases.sharesExclusivePattern(with: registration.aliases)
                else { continue }
                throw MatrixError.exclusive(
                    "The service \(other.row.name) has already reserved an exclusive namespace of "
                        + "the registration. Choose another prefix in the bridge's configuration."
                )
            }
            let view = try await gateway.reading.latestOfShared()
            let user = try view.anyUser { registration.users.isExclusive($0) }
            let alias = try view.anyAlias { registration.aliases.isExclusive($0) }
            if let taken = user?.raw ?? alias?.raw { throw Self.conflict(with: taken) }
        }
        return AppServiceResponse(
            name: name,
            account: "@\(registration.senderLocalpart):\(configuration.server.name)",
            rights: registration.rights,
            broad: registration.isBroad,
            reach: registration.reach
        )
    }
}

extension IntegrationStore {
    fileprivate func appService(named name: String) async throws -> Integration {
        let service = try await latestIntegration(named: name)
        guard service.appService != nil else {
            throw MatrixError.invalidParam("\(name) is not an application service.")
        }
        return service
    }
}
