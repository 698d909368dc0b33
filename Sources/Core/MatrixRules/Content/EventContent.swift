package import MatrixModel
package import Primitives

/// The validation of event content that a client submits, against the specification's schemas.
///
/// Unknown event types and unknown fields are accepted. A field that is `null` counts as absent.
/// Most state events may be empty, because clients remove state by sending `{}`.
package enum EventContent {
    /// Checks the content of an event of type `type`.
    ///
    /// - Throws: `M_BAD_JSON` with the name of the first invalid field.
    package static func check(_ content: JSONView, of type: ByteString) throws(MatrixError) {
        switch type {
        case "m.room.message": try checkMessage(content)
        case "m.sticker":
            try content.require("body")
            try content.checkMediaURI("url")
            _ = try content.object("info")
            try checkRelation(content)
        case "m.reaction": try checkRelation(content)
        case "m.room.encrypted":
            try content.checkTexts("algorithm", "sender_key", "device_id", "session_id")
            try checkRelation(content)
        case "m.room.redaction": try content.checkTexts("redacts", "reason")
        default: try checkState(content, of: type)
        }
    }

    /// Returns whether `text` has the form `mxc://SERVER/ID`.
    ///
    /// - SeeAlso: Matrix Client-Server API, "Matrix Content (`mxc://`) URIs".
    package static func isMediaURI(_ text: String) -> Bool {
        let scheme = "mxc://".utf8
        guard text.utf8.starts(with: scheme) else { return false }
        let parts = text.utf8.dropFirst(scheme.count)
            .split(separator: UInt8(ascii: "/"), maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[1].isEmpty,
            ServerName(String(decoding: parts[0], as: UTF8.self)) != nil
        else { return false }
        return parts[1].allSatisfy { byte in
            switch Unicode.Scalar(byte) {
            case "a"..."z", "A"..."Z", "0"..."9", "_", "-": true
            default: false
            }
        }
    }

    private static func checkMessage(_ content: JSONView) throws(MatrixError) {
        try content.require("msgtype")
        let kind = ByteString(try content.text("msgtype") ?? "")
        // The schema of a verification request is the only one in which the body is optional.
        if kind != "m.key.verification.request" { try content.require("body") }
        try content.checkTexts("body", "format", "formatted_body")
        switch kind {
        case "m.image", "m.file", "m.audio", "m.video":
            try content.checkTexts("filename")
            try content.checkMediaURI("url")
            _ = try content.object("file")
            _ = try content.object("info")
        case "m.location": try content.require("geo_uri")
        default: break
        }
        if let mentions = try content.object("m.mentions") {
            _ = try mentions.texts("user_ids")
            _ = try mentions.flag("room")
        }
        _ = try content.object("m.new_content")
        try checkRelation(content)
    }

    private static func checkRelation(_ content: JSONView) throws(MatrixError) {
        guard let relation = try content.object("m.relates_to") else { return }
        try relation.checkTexts("rel_type", "event_id", "key")
        try relation.object("m.in_reply_to")?.checkTexts("event_id")
    }

    private static func checkState(_ content: JSONView, of type: ByteString) throws(MatrixError) {
        switch type {
        case "m.room.create":
            try content.checkTexts("type")
            _ = try content.flag("m.federate")
            try content.object("predecessor")?.require("room_id")
            try content.object("predecessor")?.checkTexts("event_id")
        case "m.room.member":
            try content.checkTexts("displayname", "reason")
            try content.checkMediaURI("avatar_url")
            _ = try content.flag("is_direct")
        case "m.room.join_rules":
            try content.require("join_rule", oneOf: JoinRule.allCases.map(\.rawValue))
            for condition in try content.list("allow") ?? [] {
                try condition.require("type")
                try condition.checkTexts("room_id")
            }
        case "m.room.history_visibility":
            let values = ["invited", "joined", "shared", "world_readable"]
            try content.require("history_visibility", oneOf: values)
        case "m.room.guest_access":
            try content.require("guest_access", oneOf: ["can_join", "forbidden"])
        case "m.room.encryption":
            guard try content.text("algorithm")?.isEmpty == false else {
                throw .badJSON("The event content must contain algorithm as a string")
            }
            _ = try content.integer("rotation_period_ms")
            _ = try content.integer("rotation_period_msgs")
        case "m.room.name": try content.checkTexts("name")
        // `m.topic` is not checked, because clients still send its earlier form, an array.
        case "m.room.topic": try content.checkTexts("topic")
        case "m.room.avatar":
            try content.checkMediaURI("url")
            _ = try content.object("info")
        case "m.room.canonical_alias":
            try content.checkTexts("alias")
            _ = try content.texts("alt_aliases")
        case "m.room.pinned_events": _ = try content.texts("pinned")
        case "m.room.server_acl":
            _ = try content.texts("allow")
            _ = try content.texts("deny")
            _ = try content.flag("allow_ip_literals")
        case "m.room.tombstone":
            try content.checkTexts("body")
            if let room = try content.text("replacement_room"), !room.isEmpty, RoomID(room) == nil {
                throw .badJSON("replacement_room must be a room ID")
            }
        case "m.room.image_pack":
            _ = try content.object("images")
            try content.object("pack")?.checkMediaURI("avatar_url")
        case "m.room.policy":
            try content.checkTexts("via")
            _ = try content.object("public_keys")
        case "m.policy.rule.user", "m.policy.rule.room", "m.policy.rule.server":
            try content.checkTexts("entity", "recommendation", "reason")
        case "m.space.child":
            _ = try content.texts("via")
            try content.checkTexts("order")
            _ = try content.flag("suggested")
        case "m.space.parent":
            _ = try content.texts("via")
            _ = try content.flag("canonical")
        default: break
        }
    }
}

extension JSONView {
    /// Throws unless the field `name` is a string.
    fileprivate func require(_ name: StaticString) throws(MatrixError) {
        guard self[name]?.kind == .string else {
            throw .badJSON("The event content must contain \(name) as a string")
        }
    }

    fileprivate func require(_ name: StaticString, oneOf values: [String]) throws(MatrixError) {
        guard let value = self[name]?.string, values.contains(where: { $0.sameBytes(as: value) })
        else { throw .badJSON("\(name) must be one of: \(values.joined(separator: ", "))") }
    }

    /// Throws if one of the fields is present and is not a string.
    fileprivate func checkTexts(_ names: StaticString...) throws(MatrixError) {
        for name in names {
            guard let value = field(name), value.kind != .string else { continue }
            throw .badJSON("\(name) must be a string")
        }
    }

    /// Accepts the empty string too, with which clients remove an avatar.
    fileprivate func checkMediaURI(_ name: StaticString) throws(MatrixError) {
        guard let text = try text(name), !text.isEmpty, !EventContent.isMediaURI(text) else {
            return
        }
        throw .badJSON("\(name) must be an mxc:// URI. Upload the file first.")
    }
}
