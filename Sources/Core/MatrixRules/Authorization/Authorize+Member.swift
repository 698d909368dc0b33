import MatrixModel

/// Authorizes a membership change (rule 4, or rule 5 in room version 12).
func authorizeMember(
    _ event: AuthorizableEvent,
    power: RoomPower,
    state: some AuthorizationState
) -> AuthorizationResult {
    guard let key = event.stateKey else { return .denied(.memberStateKey) }
    let target: UserID
    if UserID(trusted: key) == event.sender {
        target = event.sender
    } else if let user = UserID(key) {
        target = user
    } else {
        return .denied(.memberStateKey)
    }
    let content = MemberContent(event.content)
    guard let membership = content.membership else { return .denied(.unknownMembership) }
    let version = power.create.version
    if version.hasRestrictedJoins, content.joinAuthoriser != nil, !event.isSignedByAuthoriser {
        return .denied(.missingAuthoriserSignature)
    }
    let change = MembershipChange(sender: event.sender, target: target, power: power)
    return switch membership {
    case .join: change.join(event, content, state)
    case .invite: change.invite(content, state)
    case .leave: change.leave(state)
    case .ban: change.ban(state)
    case .knock:
        version.hasKnocking ? change.knock(state) : .denied(.unknownMembership)
    }
}

/// The sender and target of a membership change, with the room's power levels.
private struct MembershipChange {
    let sender: UserID
    let target: UserID
    let power: RoomPower

    /// Authorizes a join (rule 4.3).
    func join(
        _ event: AuthorizableEvent,
        _ content: MemberContent,
        _ state: some AuthorizationState
    ) -> AuthorizationResult {
        if event.ancestry == .createOnly, target == power.create.creator { return .allowed }
        guard sender == target else { return .denied(.senderIsNotTarget) }
        let current = state.membership(of: sender)
        if current == .ban { return .denied(.banned) }
        let isExpected = current == .join || current == .invite
        switch state.joinRules.rule(in: power.create.version) {
        case .public:
            return .allowed
        case .invite, .knock:
            return isExpected ? .allowed : .denied(.notInvited)
        case .restricted, .knockRestricted:
            if isExpected { return .allowed }
            guard let authoriser = content.joinAuthoriser else { return .denied(.notInvited) }
            guard let user = UserID(authoriser), state.membership(of: user) == .join,
                power.permitsAuthorisingJoins(user)
            else { return .denied(.authoriserLacksPower) }
            return .allowed
        case .private, nil:
            return .denied(.notInvited)
        }
    }

    /// Authorizes an invitation (rule 4.4).
    func invite(
        _ content: MemberContent,
        _ state: some AuthorizationState
    ) -> AuthorizationResult {
        if let invite = content.thirdPartyInvite { return redeem(invite, state) }
        guard state.membership(of: sender) == .join else { return .denied(.senderNotJoined) }
        switch state.membership(of: target) {
        case .join: return .denied(.targetAlreadyJoined)
        case .ban: return .denied(.targetBanned)
        case .leave, .invite, .knock: break
        }
        return require(power.level(for: .invite), power.level(of: sender))
    }

    /// Authorizes the conversion of a third-party invitation into an invitation for the user who
    /// proved ownership of the address (rule 4.4.1).
    private func redeem(
        _ invite: JSONView,
        _ state: some AuthorizationState
    ) -> AuthorizationResult {
        if state.membership(of: target) == .ban { return .denied(.targetBanned) }
        guard let signed = invite["signed"],
            let user = signed["mxid"]?.string.map(UserID.init(trusted:)),
            let token = signed["token"]?.string
        else { return .denied(.thirdPartyInviteMalformed) }
        guard user == target else { return .denied(.thirdPartyInviteMismatch) }
        guard let issued = state.thirdPartyInvite(token: token) else {
            return .denied(.thirdPartyInviteUnknown)
        }
        guard issued.sender == sender else { return .denied(.thirdPartyInviteSender) }
        return issued.isSigned(signed) ? .allowed : .denied(.thirdPartyInviteSignature)
    }

    /// Authorizes leaving, declining or revoking an invitation, kicking and unbanning (rule 4.5).
    func leave(_ state: some AuthorizationState) -> AuthorizationResult {
        if sender == target {
            return switch state.membership(of: sender) {
            case .invite, .join, .knock: .allowed
            case .ban: .denied(.banned)
            case .leave: .denied(.notInRoom)
            }
        }
        guard state.membership(of: sender) == .join else { return .denied(.senderNotJoined) }
        let own = power.level(of: sender)
        let toBan = power.level(for: .ban)
        if state.membership(of: target) == .ban, own < toBan {
            return .denied(.insufficientPower(needed: toBan, has: own))
        }
        return requirePowerOverTarget(own, needed: power.level(for: .kick))
    }

    /// Authorizes a ban (rule 4.6).
    func ban(_ state: some AuthorizationState) -> AuthorizationResult {
        guard state.membership(of: sender) == .join else { return .denied(.senderNotJoined) }
        return requirePowerOverTarget(power.level(of: sender), needed: power.level(for: .ban))
    }

    /// Authorizes a knock (rule 4.7).
    func knock(_ state: some AuthorizationState) -> AuthorizationResult {
        guard state.joinRules.rule(in: power.create.version)?.allowsKnocking == true else {
            return .denied(.knockingNotAllowed)
        }
        guard sender == target else { return .denied(.senderIsNotTarget) }
        return switch state.membership(of: sender) {
        case .ban: .denied(.banned)
        case .invite: .denied(.cannotKnock(.invite))
        case .join: .denied(.cannotKnock(.join))
        case .leave, .knock: .allowed
        }
    }

    private func requirePowerOverTarget(
        _ own: PowerLevel,
        needed: PowerLevel
    ) -> AuthorizationResult {
        guard own >= needed else { return .denied(.insufficientPower(needed: needed, has: own)) }
        let theirs = power.level(of: target)
        return theirs < own ? .allowed : .denied(.targetPowerTooHigh(theirs, own))
    }
}
