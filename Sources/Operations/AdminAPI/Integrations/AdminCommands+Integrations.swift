import Accounts
import AdminProtocol
import Agents
import GatewayCore
import Homeserver
import Integrations
import MatrixModel
import Primitives
import Queries

/// The commands that list, pause and remove integrations of every kind.
///
/// A pause or a stop needs only the control partition, so it works while the delivery status cannot
/// be read.
extension AdminCommands {
    func listIntegrations() throws -> IntegrationListResponse {
        try waiting { [gateway] in
            let described = try await IntegrationHealth(gateway).describeIntegrations()
            let grants = try? await AgentGrantStore(gateway).allAgentGrants()
            return IntegrationListResponse(
                agentsStopped: gateway.integrations.areAgentsStopped,
                integrations: described,
                grants: grants?.map { Self.summary(ofGrant: $0) }
            )
        }
    }

    func showIntegration(_ request: NameRequest) throws -> IntegrationResponse {
        try waiting { [gateway] in
            await IntegrationHealth(gateway).describe(
                try await IntegrationStore(gateway).latestIntegration(named: request.name)
            )
        }
    }

    func pauseIntegration(
        _ request: NameRequest,
        _ isPaused: Bool
    ) throws -> IntegrationStateResponse {
        try waiting { [gateway] in
            let id = try await IntegrationStore(gateway).latestIntegration(named: request.name).id
            try await IntegrationStore(gateway).updateIntegration(id) { row, _ in
                row.isPaused = isPaused
            }
            let state =
                isPaused
                ? .paused
                : try await IntegrationStore(gateway).latestIntegration(named: request.name).state
            return IntegrationStateResponse(name: request.name, state: state)
        }
    }

    func repairDelivery(
        _ request: NameRequest,
        _ step: RepairDelivery.Step
    ) throws -> IntegrationResponse {
        try waiting { [gateway] in
            let integration = try await IntegrationStore(gateway).latestIntegration(
                named: request.name
            )
            let repair = RepairDelivery(userID: integration.row.account, step: step)
            _ = try await gateway.perform(
                .repairDelivery(repair),
                in: gateway.node.partition(of: repair.userID)
            )
            return await IntegrationHealth(gateway).describe(integration)
        }
    }

    func removeIntegration(_ request: NameRequest) throws -> IntegrationStateResponse {
        try waiting { [gateway] in
            try await BotAccounts(gateway).removeIntegration(
                IntegrationStore(gateway).latestIntegration(named: request.name).id
            )
        }
        return IntegrationStateResponse(name: request.name, state: .removed)
    }

    func revokeGrant(_ request: AgentRevokeRequest) throws -> IDResponse {
        try waiting { [accountService, gateway] in
            let user = try await AccountAdministration(accountService).find(request.user).userID
            guard let id = AgentGrantID(request.id) else {
                throw MatrixError.notFound(
                    "The user has no such grant. Run `warbler integration list` to see all grants."
                )
            }
            try await AgentGrantStore(gateway).revokeAgentGrant(id, of: user)
        }
        return IDResponse(id: request.id, state: "revoked")
    }

    private static func summary(ofGrant grant: AgentGrant) -> AgentGrantSummary {
        AgentGrantSummary(
            id: grant.id.raw,
            user: grant.userID.raw,
            client: grant.clientName,
            scopes: grant.scopes.names,
            rooms: Int64(grant.rooms.count),
            expiresAt: Int64(grant.expiresAt.milliseconds)
        )
    }

    func stopAgents(
        _ request: AgentsRequest,
        _ isStopped: Bool
    ) throws -> AgentsResponse {
        guard request.all else {
            throw AdminFailure.badArgument(
                "This command applies to all agents, so it requires --all. To pause one assistant, "
                    + "run `warbler integration pause NAME`. To disconnect one agent, run "
                    + "`warbler agent revoke USER ID`."
            )
        }
        try waiting { [gateway] in try await IntegrationStore(gateway).setAgentsStopped(isStopped) }
        return AgentsResponse(agentsStopped: isStopped)
    }
}
