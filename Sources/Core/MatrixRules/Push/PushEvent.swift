package import MatrixModel

/// An event prepared once for evaluating the push rules of every user in its room.
package struct PushEvent: Sendable {
    package let type: String
    package let sender: UserID
    package let roomID: RoomID
    package let stateKey: String?
    package let eventID: EventID?
    package let content: JSONView?

    /// The event type in lower case, which is how conditions compare it.
    let lowercasedType: String
    let contentBytes: Int
    /// The size of the longest field outside the content that a condition can read.
    let longestFieldBytes: Int
    let body: String?
    private let words: WordFilter?
    /// The index of a long body in which the default rules look for every member's names.
    private var names: NameIndex?
    private(set) var bodyMentionsRoom = false
    let messageType: String?
    let membership: String?
    /// The users in `m.mentions`, or nil if that property is absent.
    package let mentionedUsers: Set<UserID>?
    let mentionsRoom: Bool
    /// The value of `m.relates_to.rel_type`.
    let relationType: String?

    package init(
        type: String,
        sender: UserID,
        roomID: RoomID,
        stateKey: String? = nil,
        eventID: EventID? = nil,
        content: JSONView?
    ) {
        self.type = type
        self.sender = sender
        self.roomID = roomID
        self.stateKey = stateKey
        self.eventID = eventID
        self.content = content
        lowercasedType = type.lowercased()
        contentBytes = content?.rawBytes.count ?? 0
        longestFieldBytes = max(
            type.utf8.count,
            sender.raw.utf8.count,
            roomID.raw.utf8.count,
            stateKey?.utf8.count ?? 0,
            eventID?.raw.utf8.count ?? 0
        )
        body = content?["body"]?.string
        membership = content?["membership"]?.string
        messageType = content?["msgtype"]?.string
        relationType = content?["m.relates_to"]?["rel_type"]?.string
        let mentions = content?["m.mentions"]
        // Use a set, because the list may be long and is searched for every member of the room.
        mentionedUsers = mentions.map { mentions in
            let ids = mentions["user_ids"]?.elements.compactMap { $0.string }
                // A longer string is not a user ID, and is costly to hash.
                .filter { $0.utf8.count <= identifierBytesMax }
            return Set((ids ?? []).map(UserID.init(trusted:)))
        }
        mentionsRoom = mentions?["room"]?.bool ?? false
        words = body.map(WordFilter.init)
        bodyMentionsRoom = bodyContains("@room")
        if let body, body.utf8.count > NameIndex.workMax, mentionedUsers == nil {
            names = NameIndex(body)
        }
    }

    /// The approximate memory size of the body's index in bytes.
    package var indexCost: Int { names?.cost ?? 0 }

    /// The words in which the default rules look for a user's names, or nil if they do not.
    package var legacyMentionWords: WordFilter? {
        mentionedUsers == nil && messageType != "m.notice" ? words : nil
    }

    /// Returns whether the body contains the literal `phrase` at word boundaries, ignoring case.
    func bodyContains(_ phrase: String) -> Bool {
        guard let body, words?.mayContain(phrase) == true else { return false }
        return names?.contains(phrase) ?? Glob(name: phrase).matchesWord(in: body)
    }

    /// Returns the string at `path`, or nil if the value is absent or is not a string.
    func text(at path: PushPath) -> String? {
        switch path {
        case .type: type
        case .sender: sender.raw
        case .roomID: roomID.raw
        case .stateKey: stateKey
        case .eventID: eventID?.raw
        case .body: body
        case .messageType: messageType
        case .membership: membership
        case .relationType: relationType
        case .content(let keys): view(at: keys)?.string
        case .unknown: nil
        }
    }

    /// Returns the value at `path`, unless it is an array or an object.
    func scalar(at path: PushPath) -> PushScalar? {
        if case .content(let keys) = path { return view(at: keys).flatMap(PushScalar.init) }
        // The precomputed fields hold only strings, so read content paths again in case they have
        // another type.
        switch path {
        case .body: return content?["body"].flatMap(PushScalar.init)
        case .messageType: return content?["msgtype"].flatMap(PushScalar.init)
        case .membership: return content?["membership"].flatMap(PushScalar.init)
        case .relationType:
            return content?["m.relates_to"]?["rel_type"].flatMap(PushScalar.init)
        default: return text(at: path).map(PushScalar.text)
        }
    }

    /// Returns the elements of the array at `path`.
    func elements(at path: PushPath) -> JSONView.Elements? {
        guard case .content(let keys) = path, let view = view(at: keys), view.isArray else {
            return nil
        }
        return view.elements
    }

    private func view(at keys: [String]) -> JSONView? {
        var view = content
        for key in keys {
            // A path can be much longer than the content is deep.
            guard let parent = view else { return nil }
            view = parent[key]
        }
        return view
    }
}

/// A property path of an event, with common paths resolved in advance (Matrix appendices,
/// "Dot-separated property paths").
enum PushPath: Hashable, Sendable {
    case type, sender, roomID, stateKey, eventID, body, messageType, membership, relationType
    /// Keys inside `content`.
    case content([String])
    /// A path that no event has.
    case unknown

    init(_ path: String) {
        let keys = splitPropertyPath(path)
        switch (keys.first, keys.count) {
        case ("type", 1): self = .type
        case ("sender", 1): self = .sender
        case ("room_id", 1): self = .roomID
        case ("state_key", 1): self = .stateKey
        case ("event_id", 1): self = .eventID
        case ("content", 2...):
            switch keys.dropFirst() {
            case ["body"]: self = .body
            case ["msgtype"]: self = .messageType
            case ["membership"]: self = .membership
            case ["m.relates_to", "rel_type"]: self = .relationType
            default: self = .content(Array(keys.dropFirst()))
            }
        default: self = .unknown
        }
    }
}

/// Splits a path at dots. Within a name, `\.` is a dot and `\\` is a backslash. A backslash before
/// any other character is literal.
func splitPropertyPath(_ path: String) -> [String] {
    var keys: [String] = []
    var key = String.UnicodeScalarView()
    var isEscaped = false
    for scalar in path.unicodeScalars {
        if isEscaped {
            if scalar != "." && scalar != "\\" { key.append("\\") }
            key.append(scalar)
            isEscaped = false
        } else if scalar == "\\" {
            isEscaped = true
        } else if scalar == "." {
            keys.append(String(key))
            key = String.UnicodeScalarView()
        } else {
            key.append(scalar)
        }
    }
    if isEscaped { key.append("\\") }
    keys.append(String(key))
    return keys
}

/// A JSON value that conditions can compare: null, a boolean, an integer or a string.
enum PushScalar: Hashable, Sendable {
    case null
    case bool(Bool)
    case integer(Int64)
    case text(String)

    init?(_ view: JSONView) {
        switch view.kind {
        case .null: self = .null
        case .bool: self = .bool(view.bool ?? false)
        case .number:
            guard let integer = view.integer else { return nil }
            self = .integer(integer)
        case .string: self = .text(view.string ?? "")
        case .array, .object: return nil
        }
    }

    init?(_ value: JSONValue) {
        switch value {
        case .null: self = .null
        case .bool(let value): self = .bool(value)
        case .integer(let value): self = .integer(value)
        case .string(let value): self = .text(value)
        case .double, .array, .object: return nil
        }
    }

    static func == (a: PushScalar, b: PushScalar) -> Bool {
        switch (a, b) {
        case (.null, .null): true
        case (.bool(let a), .bool(let b)): a == b
        case (.integer(let a), .integer(let b)): a == b
        // An exact match compares bytes, not Unicode equivalence.
        case (.text(let a), .text(let b)): a.utf8.elementsEqual(b.utf8)
        default: false
        }
    }

    func hash(into hasher: inout Hasher) {
        switch self {
        case .null: hasher.combine(0)
        case .bool(let value): hasher.combine(value)
        case .integer(let value): hasher.combine(value)
        case .text(let value): hasher.combine(value.utf8.count)
        }
    }
}
