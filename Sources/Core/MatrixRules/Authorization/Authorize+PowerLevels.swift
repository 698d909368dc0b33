import MatrixModel

/// Authorizes a new `m.room.power_levels` event (rule 9, or rule 10 in room version 12).
func authorizePowerLevels(
    _ event: AuthorizableEvent,
    power: RoomPower,
    own: PowerLevel
) -> AuthorizationResult {
    let new: PowerLevels
    do {
        new = try PowerLevels(event.content, in: power.create.version)
    } catch {
        return .denied(error)
    }
    if power.create.version.creatorsAreAboveLevels,
        new.users[power.create.sender] != nil
            || power.create.additionalCreators.contains(where: { new.users[$0] != nil })
    {
        return .denied(.creatorInPowerLevels)
    }
    guard let old = power.levels else { return .allowed }
    if let property = forbiddenChange(from: old, to: new, sender: event.sender, own: own) {
        return .denied(.powerLevelChange(property))
    }
    if power.create.version.guardsNotificationLevels,
        let key = forbiddenEntry(from: old.notifications, to: new.notifications, own: own)
    {
        return .denied(.powerLevelChange("notifications.\(key)"))
    }
    return .allowed
}

/// Returns the first property that the sender may not change in this way, or nil (rules 9.5 to 9.9,
/// except notifications).
private func forbiddenChange(
    from old: PowerLevels,
    to new: PowerLevels,
    sender: UserID,
    own: PowerLevel
) -> String? {
    for field in PowerLevels.Field.allCases where old[field] != new[field] {
        // The rule compares only explicit values, so defaults do not apply here.
        if let was = old[field], was > own { return field.rawValue }
        if let becomes = new[field], becomes > own { return field.rawValue }
    }
    if let key = forbiddenEntry(from: old.events, to: new.events, own: own) {
        return "events.\(key)"
    }
    for (user, was) in old.users where new.users[user] != was {
        // Senders may always lower their own level, but may change another user's only if it is
        // below their own.
        if user != sender, was >= own { return "users.\(user)" }
    }
    for (user, becomes) in new.users where old.users[user] != becomes {
        if becomes > own { return "users.\(user)" }
    }
    return nil
}

private func forbiddenEntry(
    from old: [PowerLevelKey: PowerLevel],
    to new: [PowerLevelKey: PowerLevel],
    own: PowerLevel
) -> PowerLevelKey? {
    for (key, was) in old where new[key] != was && was > own { return key }
    for (key, becomes) in new where old[key] != becomes && becomes > own { return key }
    return nil
}
