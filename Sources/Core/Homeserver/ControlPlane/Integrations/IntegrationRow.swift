package import MatrixModel
package import Primitives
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

/// A position in the events of one data partition.
package struct DeliveryPosition: Hashable, Sendable {
    package var partition: PartitionID
    package var position: StreamPosition

    package init(partition: PartitionID, position: StreamPosition) {
        self.partition = partition
        self.position = position
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(partition.raw)
        writer.varint(position.raw)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        partition = PartitionID(try reader.u16())
        position = StreamPosition(try reader.varint())
    }
}

/// The stored state of an integration, such as a webhook or an assistant, in the control partition.
package struct IntegrationRow: Row {
    package let id: IntegrationID
    package let kind: IntegrationKind
    /// The unique name, which is also the localpart of `account`.
    package let name: String
    /// The administrator who added the integration: a user ID or `unix:NAME`.
    package let owner: ByteString
    /// The bot account as which the integration joins rooms and sends messages.
    package let account: UserID
    package let createdAt: WallTime
    /// The number of writes of the row, starting at 1, for optimistic concurrency.
    package var revision: UInt64
    package var isPaused: Bool
    /// The MAC of the secret with which callers authenticate, or empty if there is no such secret.
    package var tokenMAC: [UInt8]
    package var encryptedSettings: [UInt8]
    /// For each data partition, the position at which delivery begins.
    package var start: [DeliveryPosition]

    package init(
        id: IntegrationID,
        kind: IntegrationKind,
        name: String,
        owner: ByteString,
        account: UserID,
        createdAt: WallTime,
        revision: UInt64 = 1,
        isPaused: Bool = false,
        tokenMAC: [UInt8] = [],
        encryptedSettings: [UInt8] = [],
        start: [DeliveryPosition] = []
    ) {
        self.id = id
        self.kind = kind
        self.name = name
        self.owner = owner
        self.account = account
        self.createdAt = createdAt
        self.revision = revision
        self.isPaused = isPaused
        self.tokenMAC = tokenMAC
        self.encryptedSettings = encryptedSettings
        self.start = start
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(id)
        writer.u8(kind.rawValue)
        writer.string(name)
        writer.string(owner)
        writer.string(account)
        writer.varint(createdAt)
        writer.varint(revision)
        writer.bool(isPaused)
        writer.blob(tokenMAC)
        writer.blob(encryptedSettings)
        writer.varint(start.count)
        for position in start { position.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.string()
        let number = try reader.u8()
        guard let kind = IntegrationKind(rawValue: number) else {
            throw .unknownKind(UInt64(number))
        }
        self.kind = kind
        name = try reader.string()
        owner = try reader.string()
        account = try reader.string()
        createdAt = try reader.wallTime()
        revision = try reader.varint()
        isPaused = try reader.bool()
        tokenMAC = Array(try reader.blob())
        encryptedSettings = Array(try reader.blob())
        start = try reader.list(limit: Int(UInt16.max)) { reader throws(DecodeError) in
            try DeliveryPosition(from: &reader)
        }
    }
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
