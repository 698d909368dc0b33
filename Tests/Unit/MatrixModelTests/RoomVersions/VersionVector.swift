import MatrixModel
import Testing

/// A test event with the IDs and redacted contents that Synapse 1.163.2, an independent
/// implementation of the specification, computes in every room version.
///
/// Every event is sent by `@a:domain`, and is signed and salted as in `EventVector`.
struct VersionVector: Sendable, CustomTestStringConvertible {
    let type: String
    let stateKey: String?
    let content: String
    let redacts: String?
    let steps: [Step]

    /// The expected values from one room version up to the next step.
    struct Step: Sendable {
        let version: RoomVersion
        let id: String
        let redacted: String

        init(_ version: RoomVersion, id: String, redacted: String) {
            self.version = version
            self.id = id
            self.redacted = redacted
        }
    }

    init(
        _ type: String,
        stateKey: String? = nil,
        content: String,
        redacts: String? = nil,
        steps: [Step]
    ) {
        self.type = type
        self.stateKey = stateKey
        self.content = content
        self.redacts = redacts
        self.steps = steps
    }

    var testDescription: String { type }

    func draft(in version: RoomVersion) -> EventDraft {
        let namesItsRoom = version.roomIDIsCreateHash && type == "m.room.create"
        return EventDraft(
            roomID: namesItsRoom ? nil : RoomID(trusted: "!x:domain"),
            type: type,
            stateKey: stateKey,
            sender: UserID(trusted: "@a:domain"),
            originServerTimestamp: 1_000_000,
            depth: 3,
            prevEvents: [EventID(trusted: "$aaa")],
            authEvents: [EventID(trusted: "$bbb"), EventID(trusted: "$ccc")],
            redacts: redacts.map { EventID(trusted: $0) },
            content: Array(content.utf8)
        )
    }

    static let all = [
        VersionVector(
            "m.room.message",
            content: #"{"body":"tea?","msgtype":"m.text"}"#,
            steps: [
                Step(
                    .v3,
                    id: "$C5qvFiksWhWa6oES1Ls+wvP5QKlaYoITXOOMie1yJnk",
                    redacted: #"{}"#
                ),
                Step(
                    .v4,
                    id: "$C5qvFiksWhWa6oES1Ls-wvP5QKlaYoITXOOMie1yJnk",
                    redacted: #"{}"#
                ),
            ]
        ),
        VersionVector(
            "m.room.redaction",
            content: #"{"reason":"spam","redacts":"$abc"}"#,
            redacts: "$abc",
            steps: [
                Step(
                    .v3,
                    id: "$Yh4i0zNoKMof7Cl+VhLswPRQpBOi67SinfoXdoXT0m0",
                    redacted: #"{}"#
                ),
                Step(
                    .v4,
                    id: "$Yh4i0zNoKMof7Cl-VhLswPRQpBOi67SinfoXdoXT0m0",
                    redacted: #"{}"#
                ),
                Step(
                    .v11,
                    id: "$wP7LKFr-nBF2GJ6EU2lBWpG89amv6_aeAY11dP8j0cE",
                    redacted: #"{"redacts":"$abc"}"#
                ),
            ]
        ),
        VersionVector(
            "m.room.create",
            stateKey: "",
            content: #"{"creator":"@a:domain","m.federate":false,"room_version":"x"}"#,
            steps: [
                Step(
                    .v3,
                    id: "$NSL0IWZdLHocj0kjiPU+WZUJ6jh8pEEjDGp2jY1wMZ0",
                    redacted: #"{"creator":"@a:domain"}"#
                ),
                Step(
                    .v4,
                    id: "$NSL0IWZdLHocj0kjiPU-WZUJ6jh8pEEjDGp2jY1wMZ0",
                    redacted: #"{"creator":"@a:domain"}"#
                ),
                Step(
                    .v11,
                    id: "$uOpuZZmiIvXnUhWYx8hetyPXMgLoQzCYOQHfb4oiYO0",
                    redacted: #"{"creator":"@a:domain","m.federate":false,"room_version":"x"}"#
                ),
                Step(
                    .v12,
                    id: "$h3S55rK-cNeY42uy1JCg5UESaDg28TY86bJ5b9m5Y24",
                    redacted: #"{"creator":"@a:domain","m.federate":false,"room_version":"x"}"#
                ),
            ]
        ),
        VersionVector(
            "m.room.member",
            stateKey: "@b:domain",
            content:
                #"{"displayname":"Bob","join_authorised_via_users_server":"@a:domain","membership""#
                + #":"invite","third_party_invite":{"display_name":"b","signed":{"token":"t"}}}"#,
            steps: [
                Step(
                    .v3,
                    id: "$vuRwUFd8wbpgzVoqjabCf2+CpXxLhDe93M0KO+yU2c0",
                    redacted: #"{"membership":"invite"}"#
                ),
                Step(
                    .v4,
                    id: "$vuRwUFd8wbpgzVoqjabCf2-CpXxLhDe93M0KO-yU2c0",
                    redacted: #"{"membership":"invite"}"#
                ),
                Step(
                    .v9,
                    id: "$v5iRrc32kDmAqOwuSAfG_nV7tSQZmMLdCkkVSlsEwv8",
                    redacted:
                        #"{"join_authorised_via_users_server":"@a:domain","membership":"invite"}"#
                ),
                Step(
                    .v11,
                    id: "$Q2GfvYH2yCx5ph5BP9Woe00Jk7Dpktg4C7Nd59yc304",
                    redacted:
                        #"{"join_authorised_via_users_server":"@a:domain","membership":"invite","t"#
                        + #"hird_party_invite":{"signed":{"token":"t"}}}"#
                ),
            ]
        ),
        VersionVector(
            "m.room.join_rules",
            stateKey: "",
            content:
                #"{"allow":[{"room_id":"!r:domain","type":"m.room_membership"}],"join_rule":"restr"#
                + #"icted","more":1}"#,
            steps: [
                Step(
                    .v3,
                    id: "$z5RdK+zEt4TfXoxKMcobKE+CCteKO4Saz5qfjOBbQ84",
                    redacted: #"{"join_rule":"restricted"}"#
                ),
                Step(
                    .v4,
                    id: "$z5RdK-zEt4TfXoxKMcobKE-CCteKO4Saz5qfjOBbQ84",
                    redacted: #"{"join_rule":"restricted"}"#
                ),
                Step(
                    .v8,
                    id: "$vPfbPGqger-nBsRcQdGUhOKMx8RFxn1kkG2kj_6bHRk",
                    redacted:
                        #"{"allow":[{"room_id":"!r:domain","type":"m.room_membership"}],"join_rule"#
                        + #"":"restricted"}"#
                ),
            ]
        ),
        VersionVector(
            "m.room.power_levels",
            stateKey: "",
            content:
                #"{"ban":50,"events":{"m.room.name":50},"events_default":0,"invite":1,"kick":50,"n"#
                + #"otifications":{"room":50},"redact":50,"state_default":50,"users":{"@a:domain":10"#
                + #"0},"users_default":0}"#,
            steps: [
                Step(
                    .v3,
                    id: "$m/B/O7YTaTGTPP1Mzo6J77g8mGuCaGKjC4u0AWpiwHE",
                    redacted:
                        #"{"ban":50,"events":{"m.room.name":50},"events_default":0,"kick":50,"reda"#
                        + #"ct":50,"state_default":50,"users":{"@a:domain":100},"users_default":0}"#
                ),
                Step(
                    .v4,
                    id: "$m_B_O7YTaTGTPP1Mzo6J77g8mGuCaGKjC4u0AWpiwHE",
                    redacted:
                        #"{"ban":50,"events":{"m.room.name":50},"events_default":0,"kick":50,"reda"#
                        + #"ct":50,"state_default":50,"users":{"@a:domain":100},"users_default":0}"#
                ),
                Step(
                    .v11,
                    id: "$reHtILL_IG1N731UG4DocKCA8L09wFtQMYM_FwUvBnU",
                    redacted:
                        #"{"ban":50,"events":{"m.room.name":50},"events_default":0,"invite":1,"kic"#
                        + #"k":50,"redact":50,"state_default":50,"users":{"@a:domain":100},"users_de"#
                        + #"fault":0}"#
                ),
            ]
        ),
        VersionVector(
            "m.room.history_visibility",
            stateKey: "",
            content: #"{"history_visibility":"joined","more":1}"#,
            steps: [
                Step(
                    .v3,
                    id: "$sCOCJ4v91XqibcRFDEtigZ++T1YJs41nAEHqx7sUboU",
                    redacted: #"{"history_visibility":"joined"}"#
                ),
                Step(
                    .v4,
                    id: "$sCOCJ4v91XqibcRFDEtigZ--T1YJs41nAEHqx7sUboU",
                    redacted: #"{"history_visibility":"joined"}"#
                ),
            ]
        ),
        VersionVector(
            "m.room.aliases",
            stateKey: "domain",
            content: ##"{"aliases":["#a:domain"]}"##,
            steps: [
                Step(
                    .v3,
                    id: "$Gv8uYuRQThnCdHixP4XBf1SJ8mxsmB1TaYusRC+EJ+A",
                    redacted: ##"{"aliases":["#a:domain"]}"##
                ),
                Step(
                    .v4,
                    id: "$Gv8uYuRQThnCdHixP4XBf1SJ8mxsmB1TaYusRC-EJ-A",
                    redacted: ##"{"aliases":["#a:domain"]}"##
                ),
                Step(
                    .v6,
                    id: "$EHxIExB9SwtuEdVJUzVU_eSlHYrJ3NWK83LLdt2dJFo",
                    redacted: #"{}"#
                ),
            ]
        ),
        VersionVector(
            "m.room.server_acl",
            stateKey: "",
            content: #"{"allow":["*"]}"#,
            steps: [
                Step(
                    .v3,
                    id: "$d3+dZrI2uoEtPs7OLArlCdSvt9sYXlQT/uHB7unqr5o",
                    redacted: #"{}"#
                ),
                Step(
                    .v4,
                    id: "$d3-dZrI2uoEtPs7OLArlCdSvt9sYXlQT_uHB7unqr5o",
                    redacted: #"{}"#
                ),
            ]
        ),
    ]
}
