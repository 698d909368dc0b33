import Commands
import Credentials
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries

/// The index from `userName` and `externalId` to accounts, which keeps both unique.
///
/// The index shares the table of external identities, so its keys are keyed hashes. An entry counts
/// only while the account's record has the value or lists the key as `reserved`. A request reserves
/// a key before it claims the entry, so a concurrent claim never takes a new entry for a stale one.
struct SCIMIndex: Sendable {
    static let attributes = ["userName", "externalId"]

    let accounts: AccountService
    private var gateway: Gateway { accounts.gateway }

    func key(_ attribute: String, _ value: String) -> String {
        let value = attribute == "userName" ? value.lowercased() : value
        return accounts.oauth.externalNames.name(of: value, at: "SCIM " + attribute)
    }

    func keys(of attributes: JSONValue) -> [String] {
        Self.attributes.compactMap { name in attributes[name]?.string.map { key(name, $0) } }
    }

    func keys(of record: SCIMRecord) -> [String] {
        keys(of: record.attributes)
            + (record.attributes["reserved"]?.elements ?? []).compactMap(\.string)
    }

    func record(of user: UserID) async throws -> SCIMRecord {
        try await gateway.reading.latest([user]).scimRecord(of: user)
    }

    /// Returns the user who claimed a key last, even if the entry is stale.
    func entry(_ key: String) async throws -> UserID? {
        try await gateway.reading.latest([ByteString(key)]).externalAccount(key)
    }

    func holder(of key: String) async throws -> SCIMRecord? {
        guard let user = try await entry(key) else { return nil }
        let record = try await record(of: user)
        return keys(of: record).contains(key) ? record : nil
    }

    /// Throws if another user holds a key. Otherwise returns the entry.
    @discardableResult
    func checkFree(_ key: String, for user: UserID) async throws -> UserID? {
        let current = try await entry(key)
        if let current, current != user, keys(of: try await record(of: current)).contains(key) {
            throw MatrixError.scimConflict(with: current)
        }
        return current
    }

    func claim(_ key: String, for user: UserID) async throws {
        let current = try await checkFree(key, for: user)
        guard current != user else { return }
        let command = SetExternalAccount(key, userID: user, expectedUserID: current)
        _ = try await AuditScope.recording(nil) {
            try await gateway.perform(
                .setExternalAccount(command),
                in: gateway.node.map.partition(of: key)
            )
        }
    }
}

extension MatrixError {
    static let noSuchResource = notFound(
        "This resource does not exist. Search for it, or create it."
    )

    static func scimConflict(with user: UserID) -> MatrixError {
        MatrixError(.userInUse, "The userName or externalId belongs to \(user). Use another value.")
    }
}
