package import Projections

/// The ID of an integration. An ID is never reused.
package typealias IntegrationID = RandomID<IntegrationRow>

/// The kind of an integration, which determines the format of its settings.
package enum IntegrationKind: UInt8, CaseIterable, Sendable {
    case incomingWebhook = 1
    case outgoingWebhook = 2
    case assistant = 3
    case applicationService = 4

    /// The name that is used in the CLI and in the audit log.
    package var name: String {
        switch self {
        case .incomingWebhook: "incoming-webhook"
        case .outgoingWebhook: "outgoing-webhook"
        case .assistant: "assistant"
        case .applicationService: "application-service"
        }
    }

    /// Whether the integration is an AI agent, which `warbler agent stop --all` stops.
    package var isAgent: Bool { self == .assistant }
}

extension StateKeys {
    func integration(_ id: IntegrationID) -> RowKey<IntegrationRow> {
        RowKey(key(.integration).last(id))
    }
    var integrations: RowPrefix<IntegrationRow> { RowPrefix(key(.integration)) }
    var agentsStopped: RowKey<BareRow> { RowKey(key(.agentsStopped)) }
    var lastAgentStop: RowKey<BareRow> { RowKey(key(.agentsStopped).u64(0)) }
}

/// The queries for integrations. The reader must belong to the control partition.
extension StateReader {
    package func integration(_ id: IntegrationID) throws -> IntegrationRow? {
        try self[keys.integration(id)]
    }

    /// Returns all integrations, sorted by name.
    package func integrations() throws -> [IntegrationRow] {
        try named(keys.integrations, as: IntegrationID.self).map(\.row).sorted { $0.name < $1.name }
    }

    package func areAgentsStopped() throws -> Bool { try self[keys.agentsStopped] != nil }

    /// Returns a value that changes whenever all agents are stopped, and that a resume keeps.
    package func lastAgentStop() throws -> [UInt8] { try self[keys.lastAgentStop]?.bytes ?? [] }
}
