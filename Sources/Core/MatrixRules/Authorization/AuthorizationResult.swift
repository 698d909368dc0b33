package import MatrixModel

/// The result of applying the authorization rules to one event.
package enum AuthorizationResult: Equatable, Sendable {
    case allowed
    case denied(AuthorizationDenial)

    package var isAllowed: Bool { self == .allowed }

    /// The reason for the denial, or nil if the event is allowed.
    package var denial: AuthorizationDenial? {
        if case .denied(let denial) = self { denial } else { nil }
    }
}

/// The reason why the authorization rules reject an event. Each case covers one rule, or several
/// with the same reason. Rule numbers refer to room version 11 unless stated otherwise.
package enum AuthorizationDenial: Error, Hashable, Sendable {
    /// Rule 1.1: the create event is not the first event of its room.
    case createHasPreviousEvents
    /// Rule 1.2: the create event's room ID does not match its sender's server (version 11) or is
    /// present (version 12).
    case createRoomID
    /// Rule 1.3: the room version is unknown or differs from the version being checked.
    case createRoomVersion
    /// Rule 1.4 up to version 10: `creator` is missing.
    case createCreator
    /// Rule 1.4 of version 12: `additional_creators` is not a list of user IDs.
    case createAdditionalCreators
    /// Rule 2.4, or rule 2 of version 12: there is no create event to authorize against.
    case noCreateEvent
    /// Rule 2.1: two auth events have the same type and state key.
    case duplicateAuthEvent(StateSlot)
    /// Rule 2.2: an auth event is not part of the auth events selection.
    case unexpectedAuthEvent(StateSlot)
    /// Rule 2.3: an auth event was itself rejected.
    case rejectedAuthEvent(StateSlot)
    /// Rule 2.5: an auth event belongs to another room.
    case foreignAuthEvent(StateSlot)
    /// Rule 3: `m.federate` excludes other servers.
    case notFederated

    /// Rule 4 up to version 5: the state key of `m.room.aliases` is not the sender's server.
    case foreignAliases

    /// Rule 4.1: the state key is missing or is not a valid user ID.
    case memberStateKey
    /// Rules 4.1 and 4.8: `membership` is absent or unknown.
    case unknownMembership
    /// Rule 4.2: the server of `join_authorised_via_users_server` did not sign the event.
    case missingAuthoriserSignature
    /// Rules 4.3.2 and 4.7.2: the sender tried to join or knock on behalf of another user.
    case senderIsNotTarget
    /// Rule 4.3.3: the user is banned.
    case banned
    /// Rules 4.3.4 to 4.3.7: the join rule requires an invitation.
    case notInvited
    /// Rule 4.3.5.2: the authorising user is not a member with permission to invite.
    case authoriserLacksPower
    /// Rules 4.4.1.1 and 4.4.3: the invitee is banned.
    case targetBanned
    /// Rule 4.4.3: the invitee has already joined.
    case targetAlreadyJoined
    /// Rule 4.4.1: the third-party invitation is malformed.
    case thirdPartyInviteMalformed
    /// Rule 4.4.1.4: the third-party invitation was issued for another user.
    case thirdPartyInviteMismatch
    /// Rule 4.4.1.5: the room has no such third-party invitation.
    case thirdPartyInviteUnknown
    /// Rule 4.4.1.6: another user issued the third-party invitation.
    case thirdPartyInviteSender
    /// Rule 4.4.1.7: no signature matches a key of the third-party invitation.
    case thirdPartyInviteSignature
    /// Rule 4.5.1: the user has no membership to leave.
    case notInRoom
    /// Rules 4.5.4 and 4.6.2: the target's power level is not below the sender's.
    case targetPowerTooHigh(PowerLevel, PowerLevel)
    /// Rule 4.7.1: the join rule does not allow knocking.
    case knockingNotAllowed
    /// Rule 4.7.3: banned, invited and joined users cannot knock.
    case cannotKnock(Membership)

    /// Rules 4.4.2, 4.5.2, 4.6.1 and 5: the sender is not joined.
    case senderNotJoined
    /// Rules 4.4.5, 4.5.3, 4.5.5, 4.6.3, 6 and 7: the sender's power level is below the required
    /// level.
    case insufficientPower(needed: PowerLevel, has: PowerLevel)
    /// Rule 8: a state key that begins with `@` is reserved for that user.
    case foreignStateKey

    /// Rules 9.1 to 9.3: the named property is not an integer, is not an object of integers, or has
    /// a key that is not a valid user ID.
    case malformedPowerLevels(String)
    /// Rule 10.4 of version 12: the power levels list a creator.
    case creatorInPowerLevels
    /// Rules 9.5 to 9.9: the sender tried to change a level that is, or would become, higher than
    /// their own. The value is the property, with its inner key if it has one.
    case powerLevelChange(String)
}

extension AuthorizationDenial: CustomStringConvertible {
    /// A short, human-readable sentence that is safe to send to a client.
    package var description: String {
        switch self {
        case .createHasPreviousEvents: "The create event must be the first event in the room"
        case .createRoomID: "The create event has an invalid room ID"
        case .createRoomVersion: "The room version is not supported"
        case .createCreator: "The create event has no creator field"
        case .createAdditionalCreators: "additional_creators must be a list of user IDs"
        case .noCreateEvent: "Room not found"
        case .duplicateAuthEvent(let key): "Duplicate auth event for \(key)"
        case .unexpectedAuthEvent(let key): "Unexpected auth event \(key)"
        case .rejectedAuthEvent(let key): "The auth event \(key) was rejected"
        case .foreignAuthEvent(let key): "The auth event \(key) belongs to another room"
        case .notFederated: "This room does not allow users from other servers"
        case .foreignAliases: "The state key of m.room.aliases must be the sender's server name"
        case .memberStateKey: "The state key of a member event must be a user ID"
        case .unknownMembership: "The membership is missing or unknown"
        case .missingAuthoriserSignature: "The join is not signed by the authorising server"
        case .senderIsNotTarget: "You cannot join or knock on behalf of another user"
        case .banned: "You are banned from this room"
        case .notInvited: "You are not invited to this room"
        case .authoriserLacksPower:
            "The authorising user does not have permission to invite users to this room"
        case .targetBanned: "The user is banned from this room"
        case .targetAlreadyJoined: "The user is already in the room"
        case .thirdPartyInviteMalformed: "The third-party invite is malformed"
        case .thirdPartyInviteMismatch: "The third-party invite is for another user"
        case .thirdPartyInviteUnknown: "Third-party invite not found"
        case .thirdPartyInviteSender: "The third-party invite was sent by another user"
        case .thirdPartyInviteSignature: "The third-party invite has no valid signature"
        case .notInRoom: "You are not in this room"
        case .targetPowerTooHigh(let target, let own):
            "The user's power level (\(target)) must be lower than yours (\(own))"
        case .knockingNotAllowed: "This room does not accept knocks"
        case .cannotKnock(let membership):
            "You cannot knock on this room while your membership is \(membership)"
        case .senderNotJoined: "You are not a member of this room"
        case .insufficientPower(let needed, let has):
            "This action requires power level \(needed), but your power level is \(has)"
        case .foreignStateKey: "You cannot set a state key that is another user's ID"
        case .malformedPowerLevels(let property): "Invalid \(property) in the power levels"
        case .creatorInPowerLevels: "The power levels must not list a room creator"
        case .powerLevelChange(let property):
            "You do not have permission to change \(property) in the power levels"
        }
    }
}
