import Configuration
import Accounts
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel

/// `GET /_matrix/client/v3/capabilities`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3capabilities>
extension Endpoint {
    static let capabilities = Endpoint(.get, "/capabilities", by: .userOrService, counts: .request)
    { call in
        var maySetPassword = true
        if call.settings.ldap != nil || !call.settings.openIDProviders.isEmpty {
            maySetPassword = try LoginRules(call.gateway).maySetOwnPassword(await call.ownAccount())
        }
        let maySetName = call.may(\.changeNames)
        var profileFields: JSONValue = ["enabled": true]
        if !maySetName { profileFields["disallowed"] = ["displayname"] }
        return Reply([
            "capabilities": [
                "m.change_password": ["enabled": .bool(maySetPassword)],
                "m.room_versions": [
                    "default": .string(call.settings.defaultRoomVersion.identifier),
                    "available": .object(
                        RoomVersion.allCases.map { .init($0.identifier, "stable") }
                    ),
                ],
                "m.profile_fields": profileFields,
                "m.set_displayname": ["enabled": .bool(maySetName)],
                "m.set_avatar_url": ["enabled": true],
                "m.3pid_changes": ["enabled": false],
                "m.get_login_token": ["enabled": true],
                "org.matrix.msc4140.delayed_events": [
                    "max_delay_ms": .integer(Int64(DelayedEvent.delayMillisecondsMax)),
                    "max_scheduled": .integer(Int64(DelayedEvent.perUserMax)),
                ],
            ]
        ])
    }
}
