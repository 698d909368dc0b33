package import MatrixModel
import Primitives

/// An event type or notification key in power levels. It is compared byte by byte, because Swift's
/// `String` treats canonically equivalent Unicode sequences as equal.
package struct PowerLevelKey: MatrixIdentifier, ExpressibleByStringLiteral {
    package let raw: String

    package init?(_ text: String) { raw = text }
    package init(trusted text: String) { raw = text }
    package init(stringLiteral text: String) { raw = text }
}

/// The content of `m.room.power_levels`, decoded once when the event becomes current.
///
/// A nil property is absent, so its default applies. The rules for changes distinguish an absent
/// value from one that equals the default.
package struct PowerLevels: Equatable, Sendable {
    /// The top-level power level properties. The raw value is the key in the content.
    package enum Field: String, CaseIterable, Sendable {
        case ban
        case eventsDefault = "events_default"
        case invite
        case kick
        case redact
        case stateDefault = "state_default"
        case usersDefault = "users_default"

        /// The level that applies if the key or the whole event is absent.
        package var defaultLevel: PowerLevel {
            switch self {
            case .ban, .kick, .redact, .stateDefault: 50
            case .eventsDefault, .invite, .usersDefault: 0
            }
        }
    }

    package var ban: PowerLevel?
    package var eventsDefault: PowerLevel?
    package var invite: PowerLevel?
    package var kick: PowerLevel?
    package var redact: PowerLevel?
    package var stateDefault: PowerLevel?
    package var usersDefault: PowerLevel?
    package var events: [PowerLevelKey: PowerLevel] = [:]
    package var notifications: [PowerLevelKey: PowerLevel] = [:]
    package var users: [UserID: PowerLevel] = [:]

    /// Creates empty power levels, in which every default applies.
    package init() {}

    package subscript(_ field: Field) -> PowerLevel? {
        get {
            switch field {
            case .ban: ban
            case .eventsDefault: eventsDefault
            case .invite: invite
            case .kick: kick
            case .redact: redact
            case .stateDefault: stateDefault
            case .usersDefault: usersDefault
            }
        }
        set {
            switch field {
            case .ban: ban = newValue
            case .eventsDefault: eventsDefault = newValue
            case .invite: invite = newValue
            case .kick: kick = newValue
            case .redact: redact = newValue
            case .stateDefault: stateDefault = newValue
            case .usersDefault: usersDefault = newValue
            }
        }
    }
}

extension PowerLevels {
    /// Decodes content according to rules 9.1 to 9.3: every value must be a valid level, and every
    /// key of `users` a valid user ID. Unknown properties are ignored.
    package init(_ content: JSONView?, in version: RoomVersion) throws(AuthorizationDenial) {
        self.init()
        guard let content, content.isObject else { throw .malformedPowerLevels("content") }
        for member in content.members {
            let key = member.key
            if let field = Field(rawValue: key) {
                self[field] = try version.level(member.value, of: key)
                continue
            }
            switch key {
            case "events": events = try version.levels(member.value, of: key)
            case "notifications": notifications = try version.levels(member.value, of: key)
            case "users": users = try version.userLevels(member.value)
            default: break
            }
        }
    }

    /// Validates content that a client submits. Levels must be integers in every room version,
    /// because older versions accept strings and fractions only for historical events.
    package static func check(written content: JSONView) throws(AuthorizationDenial) {
        _ = try PowerLevels(content, in: .v12)
    }
}

extension RoomVersion {
    fileprivate func level(
        _ value: JSONView,
        of property: String
    ) throws(AuthorizationDenial) -> PowerLevel {
        if let raw = value.integer { return PowerLevel(Int(raw)) }
        if allowsStringPowerLevels, let text = value.string, let raw = integer(in: text) {
            return PowerLevel(raw)
        }
        if !enforcesCanonicalJSON, let number = value.double, abs(number) < 0x1p62 {
            return PowerLevel(Int(number))
        }
        throw .malformedPowerLevels(property)
    }

    /// Parses an integer with an optional sign, leading zeros and surrounding whitespace.
    private func integer(in text: String) -> Int? {
        let words = text.split(whereSeparator: \.isWhitespace)
        guard words.count == 1, let value = Int64(words[0]),
            (-jsonIntegerMax...jsonIntegerMax).contains(value)
        else { return nil }
        return Int(value)
    }

    fileprivate func levels(
        _ value: JSONView,
        of property: String
    ) throws(AuthorizationDenial) -> [PowerLevelKey: PowerLevel] {
        guard value.isObject else { throw .malformedPowerLevels(property) }
        var result: [PowerLevelKey: PowerLevel] = [:]
        for member in value.members {
            result[PowerLevelKey(trusted: member.key)] = try level(member.value, of: property)
        }
        return result
    }

    fileprivate func userLevels(
        _ value: JSONView
    ) throws(AuthorizationDenial) -> [UserID: PowerLevel] {
        guard value.isObject else { throw .malformedPowerLevels("users") }
        var result: [UserID: PowerLevel] = [:]
        for member in value.members {
            guard let user = UserID(member.key) else { throw .malformedPowerLevels("users") }
            result[user] = try level(member.value, of: "users")
        }
        return result
    }
}
