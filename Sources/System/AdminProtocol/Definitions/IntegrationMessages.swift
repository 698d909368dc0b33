// swift-format-ignore-file


// The arguments and results of the commands that control integrations. Times are milliseconds since
// the Unix epoch.

/// Whether an integration runs.
package enum IntegrationState: String, AdminChoice {
    case active, paused, removed
    /// The integration is an agent, and all agents are stopped.
    case stopped
}

/// An integration without its secrets.
package struct IntegrationResponse: Codable, Sendable {
    /// The health is `unknown` if the node cannot read the delivery status.
    package enum Health: String, AdminChoice { case healthy, failing, unknown }

    package let name: String
    package let kind: String
    /// The user ID of the bot account.
    package let account: String
    /// The user ID of the creator, or `unix:NAME` for the local admin socket.
    package let owner: String
    package let createdAt: Int64
    package let state: IntegrationState
    package var health = Health.healthy
    /// The number of events that wait for delivery. An incoming webhook has no backlog.
    package var backlog: Int64?
    package var failingSince: Int64?
    package var failure: String?
    /// The last time at which events expired before they were delivered.
    package var missedAt: Int64?
    /// The oldest 20 events whose delivery is being repeated, if there are any.
    package var failingEvents: [FailedEventResponse]?
    /// The number of events that are set aside, and the latest 20 of them, if there are any.
    package var setAside: Int64?
    package var setAsideEvents: [FailedEventResponse]?
    /// What the integration may read and do, in English.
    package let rights: [String]
    package init(
        name: String, kind: String, account: String, owner: String, createdAt: Int64,
        state: IntegrationState, rights: [String]
    ) {
        (self.name, self.kind, self.account, self.owner) = (name, kind, account, owner)
        (self.createdAt, self.state, self.rights) = (createdAt, state, rights)
    }
}

/// An event that an integration has not accepted, without its content.
package struct FailedEventResponse: Codable, Sendable {
    package let room, event, sender: String
    package let failedAt: Int64
    package let failure: String
    package init(room: String, event: String, sender: String, failedAt: Int64, failure: String) {
        (self.room, self.event, self.sender) = (room, event, sender)
        (self.failedAt, self.failure) = (failedAt, failure)
    }
}

/// The result of `integration.list`.
package struct IntegrationListResponse: Codable, Sendable {
    package let agentsStopped: Bool
    package let integrations: [IntegrationResponse]
    /// The grants, or nil if a partition with accounts is unavailable.
    package let grants: [AgentGrantSummary]?
    package init(
        agentsStopped: Bool, integrations: [IntegrationResponse], grants: [AgentGrantSummary]?
    ) {
        (self.agentsStopped, self.integrations, self.grants) = (agentsStopped, integrations, grants)
    }
}

/// The access that a user has given to an AI agent, without its token and the IDs of its rooms.
package struct AgentGrantSummary: Codable, Sendable {
    package let id: String
    package let user: String
    /// The name that the agent chose for itself. It is not verified.
    package let client: String
    package let scopes: [String]
    /// The number of rooms.
    package let rooms: Int64
    package let expiresAt: Int64
    package init(
        id: String, user: String, client: String, scopes: [String], rooms: Int64, expiresAt: Int64
    ) {
        (self.id, self.user, self.client) = (id, user, client)
        (self.scopes, self.rooms, self.expiresAt) = (scopes, rooms, expiresAt)
    }
}

/// The arguments of `agent.revoke`.
package struct AgentRevokeRequest: Codable, Sendable {
    package let user: String
    package let id: String
    package init(user: String, id: String) { (self.user, self.id) = (user, id) }
}

/// The result of pausing, resuming or removing an integration.
package struct IntegrationStateResponse: Codable, Sendable {
    package let name: String
    package let state: IntegrationState
    package init(name: String, state: IntegrationState) { (self.name, self.state) = (name, state) }
}

/// The arguments of `agent.stop` and `agent.resume`. `all` must be true.
package struct AgentsRequest: Codable, Sendable {
    package let all: Bool
    package init(all: Bool) { self.all = all }
}

/// The result of `agent.stop` and `agent.resume`.
package struct AgentsResponse: Codable, Sendable {
    package let agentsStopped: Bool
    package init(agentsStopped: Bool) { self.agentsStopped = agentsStopped }
}
