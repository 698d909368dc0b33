import MatrixModel

/// A push rule condition, compiled for evaluating many events. An unknown or malformed condition
/// becomes `never`, because its rule must not match.
enum PushCondition: Sendable {
    case matches(PushPath, Glob)
    /// An `event_match` without wildcards, with the pattern in lower case. This is the most common
    /// condition.
    case equals(PushPath, String)
    /// An `event_match` on `content.body`, which matches at word boundaries.
    case bodyMatches(Glob)
    case stateKeyIsOwner
    case mentionsOwner
    case mentionsRoom
    case has(PushPath, PushScalar)
    case contains(PushPath, PushScalar)
    case containsDisplayName
    case containsUserName
    case bodyMentionsRoom
    case memberCount(Comparison, Int)
    case senderMayNotify(String)
    case isInRoom(RoomID)
    case isFrom(UserID)
    /// The event has no `m.mentions`, so legacy mention rules apply.
    case mentionsAreUnknown
    case never

    enum Comparison: Sendable {
        case equal, less, more, atMost, atLeast

        func holds(_ a: Int, _ b: Int) -> Bool {
            switch self {
            case .equal: a == b
            case .less: a < b
            case .more: a > b
            case .atMost: a <= b
            case .atLeast: a >= b
            }
        }
    }

    /// - Parameter owner: The user who owns the rule. Conditions on this user's ID are compiled
    ///   without the ID, so that all users can share one compiled copy of the default rules.
    init(_ condition: JSONValue, owner: UserID) {
        let key = condition["key"]?.string
        switch condition["kind"]?.string {
        case "event_match":
            guard let key, let pattern = condition["pattern"]?.string else { break }
            let path = PushPath(key)
            if path == .stateKey, UserID(trusted: pattern) == owner {
                self = .stateKeyIsOwner
            } else if path == .body {
                self = pattern == "@room" ? .bodyMentionsRoom : .bodyMatches(Glob(pattern))
            } else if !Glob.hasWildcards(pattern) {
                self = .equals(path, pattern.lowercased())
            } else {
                self = .matches(path, Glob(pattern))
            }
            return
        case "event_property_is":
            guard let key, let value = condition["value"].flatMap(PushScalar.init) else { break }
            let path = PushPath(key)
            let isRoomMention = path == .content(["m.mentions", "room"]) && value == .bool(true)
            self = isRoomMention ? .mentionsRoom : .has(path, value)
            return
        case "event_property_contains":
            guard let key, let value = condition["value"].flatMap(PushScalar.init) else { break }
            let path = PushPath(key)
            let isMention =
                path == .content(["m.mentions", "user_ids"]) && value == .text(owner.raw)
            self = isMention ? .mentionsOwner : .contains(path, value)
            return
        case "contains_display_name":
            self = .containsDisplayName
            return
        case "room_member_count":
            guard let text = condition["is"]?.string, let (how, count) = parseCount(text) else {
                break
            }
            self = .memberCount(how, count)
            return
        case "sender_notification_permission":
            guard let key else { break }
            self = .senderMayNotify(key)
            return
        default:
            break
        }
        self = .never
    }

    /// Whether the condition may read a string whose length the sender controls. The search
    /// for names is excluded, because it runs at most once for all of a user's rules.
    var readsText: Bool {
        switch self {
        case .matches, .equals, .bodyMatches, .has, .contains: true
        case .stateKeyIsOwner, .mentionsOwner, .mentionsRoom, .memberCount, .senderMayNotify,
            .isInRoom, .isFrom, .mentionsAreUnknown, .containsDisplayName, .containsUserName,
            .bodyMentionsRoom, .never:
            false
        }
    }

    /// Whether the condition may scan all of an event's content.
    var readsContent: Bool {
        switch self {
        case .matches(let path, _), .equals(let path, _), .has(let path, _), .contains(let path, _):
            switch path {
            case .type, .sender, .roomID, .stateKey, .eventID, .unknown: return false
            case .body, .messageType, .membership, .relationType, .content: return true
            }
        default: return readsText
        }
    }

    /// The worst-case cost of reading one byte, relative to matching a short ASCII pattern.
    var costFactor: Int {
        switch self {
        case .matches(_, let glob), .bodyMatches(let glob): glob.costFactor
        // This condition allocates for each array element.
        case .contains: 8
        // The comparison converts up to twelve times the pattern's length to lower case.
        case .equals(_, let lowercased): lowercased.utf8.count > 32 ? 8 : 1
        default: 1
        }
    }

    /// The work of one evaluation apart from reading the event, in equivalent bytes read.
    var fixedWork: Int {
        if case .senderMayNotify(let key) = self { return 32 + key.utf8.count }
        return readsText ? 32 : 8
    }

    /// - Parameter hasDisplayName: Whether the body contains the owner's display name.
    func holds(
        _ event: PushEvent,
        _ room: PushRoom,
        _ owner: PushRecipient,
        hasDisplayName: Bool
    ) -> Bool {
        switch self {
        case .matches(let path, let glob):
            event.text(at: path).map(glob.matches) ?? false
        case .equals(let path, let lowercased):
            event.text(at: path).map { equalsIgnoringCase($0, lowercased: lowercased) } ?? false
        case .bodyMatches(let glob):
            event.body.map { glob.matchesWord(in: $0) } ?? false
        case .stateKeyIsOwner:
            event.stateKey.map { UserID(trusted: $0) == owner.user } ?? false
        case .mentionsOwner:
            event.mentionedUsers?.contains(owner.user) ?? false
        case .mentionsRoom:
            event.mentionsRoom
        case .has(let path, let value):
            event.scalar(at: path) == value
        case .contains(let path, let value):
            event.elements(at: path)?.contains { PushScalar($0) == value } ?? false
        case .containsDisplayName:
            hasDisplayName
        case .containsUserName:
            event.bodyContains(owner.userName)
        case .bodyMentionsRoom:
            event.bodyMentionsRoom
        case .memberCount(let how, let count):
            how.holds(room.memberCount, count)
        case .senderMayNotify(let key):
            room.power.map { $0.level(of: event.sender) >= $0.levelToNotify(key) } ?? false
        case .isInRoom(let room):
            event.roomID == room
        case .isFrom(let user):
            event.sender == user
        case .mentionsAreUnknown:
            event.mentionedUsers == nil
        case .never:
            false
        }
    }
}

/// Parses the `is` field of `room_member_count`: a decimal number with an optional prefix of `==`,
/// `<`, `>`, `<=` or `>=`.
private func parseCount(_ text: String) -> (PushCondition.Comparison, Int)? {
    let forms: [(String, PushCondition.Comparison)] = [
        ("==", .equal), ("<=", .atMost), (">=", .atLeast), ("<", .less), (">", .more),
    ]
    let form = forms.first { text.hasPrefix($0.0) }
    let digits = text.dropFirst(form?.0.count ?? 0)
    guard !digits.isEmpty, digits.utf8.allSatisfy({ (0x30...0x39) ~= $0 }), let count = Int(digits)
    else { return nil }
    return (form?.1 ?? .equal, count)
}
