import Commands
import GatewayCore
import Homeserver
import IdentityProviders
import MatrixModel
import Primitives
import Queries

/// The changes of groups that a SCIM token requests. Groups from other sources are out of its reach.
struct SCIMGroups: SCIMWriter {
    let gateway: Gateway
    private var groups: GroupAdministration { GroupAdministration(gateway) }

    func create(_ patch: SCIMPatch) async throws -> String {
        let wanted = try patch.apply(to: [:])
        let name = wanted["displayName"]?.string ?? ""
        let group = try await auditing(name) {
            try await groups.create(
                named: name,
                source: .scim,
                externalID: wanted["externalId"]?.string ?? ""
            )
        }
        try await update(group.id.raw, with: patch)
        return group.id.raw
    }

    func update(_ id: String, with patch: SCIMPatch) async throws {
        let view = try await gateway.reading.latestGroups()
        let group = try find(id, in: view)
        var members: [UserID: Bool] = [:]
        if patch.clearsMembers { for user in try view.members(of: group) { members[user] = false } }
        // An unknown member, such as a deactivated user, must not block the other changes.
        for (id, isMember) in patch.members {
            if let user = gateway.settings.user(ofSCIMID: id),
                try view.view.scimAccount(user)?.scimID == id
            {
                members[user] = isMember
            }
        }
        // The members come first, so that a refused name does not block a removal.
        try await auditing(group.name) { [members] in
            try await groups.changeMembers(
                of: group,
                adding: members.filter(\.value).map(\.key),
                removing: members.filter { !$0.value }.map(\.key)
            )
            let wanted = try patch.apply(to: [
                "displayName": .string(group.name), "externalId": .string(group.externalID),
            ])
            var changed = group
            changed.name = wanted["displayName"]?.string ?? ""
            changed.externalID = wanted["externalId"]?.string ?? ""
            if changed != group { try await groups.change([.group(changed)]) }
        }
    }

    func delete(_ id: String) async throws {
        let group = try find(id, in: await gateway.reading.latestGroups())
        try await auditing(group.name) { try await groups.change([.deletion(group.id)]) }
    }

    private func find(_ id: String, in view: GroupView) throws -> UserGroupRow {
        guard let group = try UserGroupID(id).flatMap(view.view.scimGroup) else {
            throw MatrixError.noSuchResource
        }
        return group
    }

    private func auditing<Value: Sendable>(
        _ name: String,
        _ body: @Sendable () async throws -> Value
    ) async throws -> Value {
        var event = AuditScope.event
        event?.subject = ByteString(name)
        return try await AuditScope.recording(event, body)
    }
}
