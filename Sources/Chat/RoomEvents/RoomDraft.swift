package import Homeserver
package import MatrixModel
import MatrixRules
import Primitives

/// A builder for the events of a new room, in the order that the specification requires: create,
/// the creator's join, power levels, alias, preset events, initial state, name, topic and
/// invitations.
package struct RoomDraft: Sendable {
    package let request: NewRoomRequest
    package let creator: Member
    package let invitees: [Member]

    package init(_ request: NewRoomRequest, creator: Member, invitees: [Member]) {
        self.request = request
        self.creator = creator
        self.invitees = invitees
    }

    /// Returns the create event, the creator's join and the power levels.
    package func firstEvents() throws(MatrixError) -> [EventIntent] {
        [
            EventIntent(type: "m.room.create", stateKey: "", content: try createContent()),
            EventIntent(
                type: "m.room.member",
                stateKey: ByteString(creator.userID),
                content: MemberContents(.join, of: creator).bytes
            ),
            EventIntent(
                type: "m.room.power_levels",
                stateKey: "",
                content: try powerLevelsContent()
            ),
        ]
    }

    /// Returns all events of the new room.
    package func events() throws(MatrixError) -> [EventIntent] {
        var events = try firstEvents()
        if let alias = request.alias {
            events.append(state("m.room.canonical_alias", ["alias": .string(alias.raw)]))
        }
        events += presetEvents()
        events += request.initialState.map {
            EventIntent(type: $0.type, stateKey: $0.stateKey, content: $0.content)
        }
        if let name = request.name {
            events.append(state("m.room.name", ["name": .string(name)]))
        }
        if let topic = request.topic {
            events.append(state("m.room.topic", topicContent(topic)))
        }
        events += invitees.map { invitee in
            var content = MemberContents(.invite, of: invitee)
            content.isDirect = request.isDirect
            return EventIntent(
                type: "m.room.member",
                stateKey: ByteString(invitee.userID),
                content: content.bytes,
                subject: invitee
            )
        }
        return events
    }

    private var additionalCreators: [UserID] {
        request.preset.additionalCreators(
            version: request.version,
            creator: creator.userID,
            requested: request.additionalCreators,
            invitees: invitees.map(\.userID)
        )
    }

    private func createContent() throws(MatrixError) -> [UInt8] {
        var members = request.creationContent
        if request.version.createNamesCreator {
            members.append(.init("creator", .string(creator.userID.raw)))
        }
        members.append(.init("room_version", .string(request.version.identifier)))
        let creators = additionalCreators
        if !creators.isEmpty {
            members.append(.init("additional_creators", .array(creators.map { .string($0.raw) })))
        }
        return try JSONValue.object(members).canonicalContent(
            strict: request.version.enforcesCanonicalJSON
        )
    }

    private func powerLevelsContent() throws(MatrixError) -> [UInt8] {
        let view: JSONView
        do throws(JSONError) {
            view = try JSONDocument(parsing: withoutCreators(wantedPowerLevels())).root
        } catch {
            throw MatrixError(error)
        }
        do throws(AuthorizationDenial) {
            try PowerLevels.check(written: view)
        } catch {
            throw .badJSON("Invalid power levels: \(error.description)")
        }
        return try view.canonicalContent()
    }

    /// Removes the creators from power levels that must not list them, unless the client chose the
    /// room version. Clients and bridges that predate version 12 list themselves with level 100.
    private func withoutCreators(_ levels: [UInt8]) throws(JSONError) -> [UInt8] {
        guard request.version.creatorsAreAboveLevels, !request.namesVersion else { return levels }
        var content = try JSONValue(parsing: levels)
        guard let users = content["users"]?.members else { return levels }
        let creators = Set(additionalCreators + [creator.userID])
        content["users"] = .object(users.filter { !creators.contains(UserID(trusted: $0.key)) })
        return content.serialized()
    }

    private func wantedPowerLevels() throws(JSONError) -> [UInt8] {
        guard let given = request.powerLevels else {
            return request.preset.powerLevelsContent(
                version: request.version,
                creator: creator.userID,
                invitees: invitees.map(\.userID),
                override: request.powerLevelOverride
            )
        }
        var content = try JSONValue(parsing: given)
        content.merge(request.powerLevelOverride.flatMap { JSONValue($0).members } ?? [])
        return content.serialized()
    }

    /// Returns topic content with the text in both the new and the legacy field. A topic that is
    /// too long to repeat uses only the legacy field.
    private func topicContent(_ topic: String) -> JSONValue {
        let text: JSONValue = ["body": .string(topic), "mimetype": "text/plain"]
        let content: JSONValue = ["m.topic": ["m.text": [text]], "topic": .string(topic)]
        return content.serialized().count <= PDU.bytesMax / 2 ? content : ["topic": .string(topic)]
    }

    /// Returns the preset's events that the initial state does not override.
    private func presetEvents() -> [EventIntent] {
        let given = Set(request.initialState.filter { $0.stateKey.isEmpty }.map(\.type))
        let preset = request.preset
        return [
            ("m.room.join_rules", preset.joinRulesContent),
            ("m.room.history_visibility", preset.historyVisibilityContent),
            ("m.room.guest_access", preset.guestAccessContent),
        ]
        .filter { !given.contains($0.0) }
        .map { EventIntent(type: $0.0, stateKey: "", content: $0.1) }
    }

    private func state(_ type: ByteString, _ content: JSONValue) -> EventIntent {
        EventIntent(type: type, stateKey: "", content: content.serialized())
    }
}

extension JSONValue {
    package func canonicalContent(strict isStrict: Bool = true) throws(MatrixError) -> [UInt8] {
        do throws(JSONError) {
            return try JSONDocument(parsing: serialized()).root.canonical(strict: isStrict)
        } catch {
            throw MatrixError(error)
        }
    }
}
