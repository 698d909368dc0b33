/// A set of valid request bodies and path parameters, which `BadInputTests` mutates one field at a
/// time.
///
/// Bodies are keyed by the method and the router's path template without the API prefix.
struct SampleRequests {
    /// The identifiers that path parameters and bodies refer to.
    let user: String
    let room: String
    let event: String
    let alias: String

    func bodies() -> [String: [(field: String, json: String)]] {
        let auth = #"{"type":"m.login.password","user":"alice","password":"secret","session":"x"}"#
        let someone: [(field: String, json: String)] = [
            ("user_id", #""\#(user)""#), ("reason", #""why""#),
        ]
        let backup = [("algorithm", #""a""#), ("auth_data", "{}")]
        let sessions = #"{"s":\#(ReadyRequests.backupKey)}"#
        let deviceKeys = [
            (
                "device_keys",
                #"{"user_id":"\#(user)","device_id":"D","algorithms":[],"keys":{},"signatures":{}}"#
            ), ("one_time_keys", #"{"signed_curve25519:A":{"key":"x"}}"#),
            ("fallback_keys", #"{"signed_curve25519:B":{"key":"x"}}"#),
        ]
        return [
            "POST /login": [
                ("type", #""m.login.password""#),
                ("identifier", #"{"type":"m.id.user","user":"alice"}"#),
                ("user", #""alice""#), ("password", #""secret""#), ("device_id", #""D""#),
                ("initial_device_display_name", #""Pot""#), ("token", #""t""#),
                ("refresh_token", "true"),
            ],
            "POST /refresh": [("refresh_token", #""t""#)],
            "PUT /org.matrix.msc4140/rooms/{roomId}/delayed_event/{eventType}/{txnId}": [
                ("delay_ms", "3600000"), ("content", "{}"), ("state_key", #""k""#),
            ],
            "POST /org.matrix.msc4140/delayed_events/{delayId}": [("action", #""restart""#)],
            "POST /warbler/clients": [
                ("client_name", #""Pigeon""#), ("client_uri", #""https://example.com""#),
                ("redirect_uris", #"["https://example.com/a"]"#), ("application_type", #""web""#),
                ("grant_types", #"["authorization_code"]"#), ("response_types", #"["code"]"#),
                ("token_endpoint_auth_method", #""none""#),
            ],
            "POST /register": [
                ("username", #""carol""#), ("password", #""long-enough""#),
                ("auth", #"{"type":"m.login.registration_token","token":"x","session":"y"}"#),
                ("device_id", #""D""#), ("inhibit_login", "true"),
                ("initial_device_display_name", #""Pot""#), ("type", #""x""#),
                ("refresh_token", "true"),
            ],
            "POST /login/get_token": [("auth", auth)],
            "POST /account/password": [
                ("auth", auth), ("new_password", #""long-enough""#), ("logout_devices", "false"),
            ],
            "POST /account/deactivate": [("auth", auth), ("erase", "true")],
            "PUT /devices/{deviceId}": [("display_name", #""Pot""#)],
            "DELETE /devices/{deviceId}": [("auth", auth)],
            "POST /keys/upload": deviceKeys,
            "PUT /org.matrix.msc3814.v1/dehydrated_device": deviceKeys + [
                ("device_id", #""D""#), ("device_data", #"{"algorithm":"a"}"#),
            ],
            "POST /keys/device_signing/upload": [
                (
                    "master_key",
                    #"{"user_id":"\#(user)","usage":["master"],"keys":{"ed25519:k":"k"}}"#
                )
            ],
            "POST /keys/signatures/upload": [(user, #"{"D":{"signatures":{}}}"#)],
            "POST /room_keys/version": backup,
            "PUT /room_keys/version/{version}": backup,
            "PUT /room_keys/keys": [("rooms", #"{"\#(room)":{"sessions":\#(sessions)}}"#)],
            "PUT /room_keys/keys/{roomId}": [("sessions", sessions)],
            "PUT /room_keys/keys/{roomId}/{sessionId}": [
                ("first_message_index", "1"), ("forwarded_count", "0"), ("is_verified", "true"),
                ("session_data", "{}"),
            ],
            "POST /keys/query": [("device_keys", #"{"\#(user)":[]}"#), ("timeout", "10")],
            "POST /keys/claim": [
                ("one_time_keys", #"{"\#(user)":{"D":"signed_curve25519"}}"#)
            ],
            "PUT /sendToDevice/{eventType}/{txnId}": [("messages", #"{"\#(user)":{"*":{}}}"#)],
            "POST /pushers/set": [
                ("kind", #""http""#), ("app_id", #""a""#), ("pushkey", #""k""#),
                ("app_display_name", #""A""#), ("device_display_name", #""D""#), ("lang", #""en""#),
                ("profile_tag", #""t""#), ("append", "true"),
                ("data", #"{"url":"https://push.example.org/_matrix/push/v1/notify"}"#),
            ],
            "POST /delete_devices": [("auth", auth), ("devices", #"["D"]"#)],
            "POST /org.matrix.simplified_msc3575/sync": [
                ("conn_id", #""a""#),
                (
                    "lists",
                    #"{"a":{"ranges":[[0,9]],"timeline_limit":1,"required_state":[["*","*"]]}}"#
                ), ("room_subscriptions", #"{"\#(room)":{"timeline_limit":1}}"#),
                ("extensions", #"{"to_device":{"enabled":true},"typing":{"enabled":true}}"#),
            ],
            "PUT /profile/{userId}/displayname": [("displayname", #""Al""#)],
            "PUT /profile/{userId}/avatar_url": [("avatar_url", #""mxc://a/b""#)],
            "PUT /profile/{userId}/{keyName}": [("m.tz", #""UTC""#)],
            "PUT /presence/{userId}/status": [
                ("presence", #""online""#), ("status_msg", #""hi""#),
            ],
            "POST /rooms/{roomId}/upgrade": [
                ("new_version", #""11""#), ("additional_creators", #"["@bob:test.example"]"#),
            ],
            "POST /users/{userId}/report": [("reason", #""why""#)],
            "POST /rooms/{roomId}/report": [("reason", #""why""#)],
            "POST /rooms/{roomId}/report/{eventId}": [("reason", #""why""#)],
            "PUT /admin/lock/{userId}": [("locked", "false")],
            "PUT /admin/suspend/{userId}": [("suspended", "false")],
            "POST /search": [("search_categories", #"{"room_events":{"search_term":"a"}}"#)],
            "POST /user_directory/search": [("search_term", #""a""#), ("limit", "5")],
            "POST /createRoom": [
                ("visibility", #""private""#), ("room_alias_name", #""x""#), ("name", #""N""#),
                ("topic", #""T""#), ("invite", #"["@bob:test.example"]"#), ("invite_3pid", "[]"),
                ("room_version", #""11""#), ("creation_content", #"{"m.federate":true}"#),
                (
                    "initial_state",
                    #"[{"type":"m.room.topic","state_key":"","content":{"topic":"x"}}]"#
                ), ("preset", #""private_chat""#), ("is_direct", "true"),
                ("power_level_content_override", #"{"users":{},"ban":50}"#),
                ("io.warbler.region", "null"),
            ],
            "POST /join/{roomIdOrAlias}": [
                ("reason", #""r""#), ("third_party_signed", "{}"),
            ],
            "POST /rooms/{roomId}/join": [("reason", #""r""#)],
            "POST /knock/{roomIdOrAlias}": [("reason", #""r""#)],
            "POST /rooms/{roomId}/leave": [("reason", #""r""#)],
            "POST /rooms/{roomId}/invite": someone,
            "POST /rooms/{roomId}/kick": someone,
            "POST /rooms/{roomId}/ban": someone,
            "POST /rooms/{roomId}/unban": someone,
            "PUT /rooms/{roomId}/send/{eventType}/{txnId}": [
                ("msgtype", #""m.text""#), ("body", #""b""#), ("redacts", #""\#(event)""#),
                ("m.relates_to", #"{"rel_type":"m.thread","event_id":"\#(event)"}"#),
                ("m.mentions", #"{"user_ids":["\#(user)"]}"#),
            ],
            "PUT /rooms/{roomId}/redact/{eventId}/{txnId}": [("reason", #""r""#)],
            "PUT /rooms/{roomId}/state/{eventType}": state,
            "PUT /rooms/{roomId}/state/{eventType}/{stateKey}": state,
            "PUT /directory/room/{roomAlias}": [("room_id", #""\#(room)""#)],
            "PUT /directory/list/room/{roomId}": [("visibility", #""private""#)],
            "POST /publicRooms": [
                ("limit", "5"), ("since", #""x""#), ("server", #""s""#),
                ("filter", #"{"generic_search_term":"tea","room_types":[null]}"#),
                ("include_all_networks", "false"),
            ],
            "PUT /rooms/{roomId}/typing/{userId}": [("typing", "true"), ("timeout", "100")],
            "POST /rooms/{roomId}/receipt/{receiptType}/{eventId}": [("thread_id", #""main""#)],
            "POST /rooms/{roomId}/read_markers": [
                ("m.fully_read", #""\#(event)""#), ("m.read", #""\#(event)""#),
                ("m.read.private", #""\#(event)""#),
            ],
            "PUT /user/{userId}/account_data/{type}": [("a", "1")],
            "PUT /user/{userId}/rooms/{roomId}/account_data/{type}": [("a", "1")],
            "PUT /user/{userId}/rooms/{roomId}/tags/{tag}": [("order", "0.5")],
            "POST /user/{userId}/filter": [
                ("event_fields", #"["content.body"]"#), ("event_format", #""client""#),
                ("account_data", "{}"), ("presence", #"{"types":["m.x"]}"#),
                ("room", #"{"timeline":{"limit":5,"types":["m.*"]},"rooms":["\#(room)"]}"#),
            ],
            "PUT /pushrules/global/{kind}/{ruleId}": [
                ("actions", #"["notify"]"#), ("pattern", #""tea""#), ("conditions", "[]"),
            ],
            "PUT /pushrules/global/{kind}/{ruleId}/enabled": [("enabled", "true")],
            "PUT /pushrules/global/{kind}/{ruleId}/actions": [("actions", #"["notify"]"#)],
        ]
    }

    private var state: [(field: String, json: String)] {
        [
            ("membership", #""join""#), ("displayname", #""d""#), ("users", "{}"),
            ("join_rule", #""public""#), ("alias", #""\#(alias)""#), ("alt_aliases", "[]"),
            ("is_direct", "true"), ("redacts", #""\#(event)""#), ("topic", #""T""#),
        ]
    }

    /// Returns valid values for the path parameter `name`.
    func pathValues(_ name: String) -> [String] {
        switch name {
        case "userId", "stateKey": [user]
        case "roomId", "roomIdOrAlias": [room]
        case "eventId": [event]
        case "roomAlias": [alias.replacing("#", with: "%23")]
        case "eventType": ["m.room.message", "m.room.member", "m.room.power_levels"]
        case "receiptType": ["m.read"]
        case "txnId": ["t"]
        case "deviceId": ["D"]
        case "keyName": ["displayname", "m.tz"]
        case "version": ["1"]
        case "type": ["m.direct"]
        case "tag": ["u.x"]
        case "filterId": ["f"]
        case "kind": ["content"]
        case "ruleId": ["tea"]
        case "action": ["restart"]
        default: ["x"]
        }
    }

    /// The query parameters that at least one GET endpoint reads.
    static let queries = [
        "from", "to", "dir", "limit", "filter", "since", "timeout", "full_state", "set_presence",
        "at", "membership", "not_membership", "format", "server", "access_token", "client_id",
    ]
}
