package import Homeserver

/// The result of a sensitive command. For a remote caller, the server may create an approval
/// request instead of running the command.
package enum Approvable<Response: Codable & Sendable>: Codable, Sendable {
    case completed(Response)
    case pending(ApprovalResponse)

    package init(from decoder: any Decoder) throws {
        let approval = try? ApprovalResponse(from: decoder)
        self = try approval.map(Self.pending) ?? .completed(Response(from: decoder))
    }

    package func encode(to encoder: any Encoder) throws {
        switch self {
        case .completed(let response): try response.encode(to: encoder)
        case .pending(let approval): try approval.encode(to: encoder)
        }
    }
}

extension MigrationRequest {
    /// The value of `warblerd --offline` that runs the migration.
    package static let command = "migrate"
}

extension UpgradeStatus.State: AdminChoice {}
