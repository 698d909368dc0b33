package import MatrixModel

/// The properties of an event's room that push rules evaluate. Create it once for all members.
package struct PushRoom: Sendable {
    /// The number of joined members.
    package var memberCount: Int
    /// The room's power levels. If nil, no user may notify the whole room.
    package var power: RoomPower?

    package init(memberCount: Int, power: RoomPower?) {
        self.memberCount = memberCount
        self.power = power
    }
}

/// A user for whom push rules are evaluated.
package struct PushRecipient: Sendable {
    package let user: UserID
    /// The names that mention the user in a body. An empty name matches nothing.
    let userName: String
    let displayName: String

    /// Creates a recipient without names, for events that do not need them (`needsNames`).
    package init(_ user: UserID) {
        self.user = user
        userName = ""
        displayName = ""
    }

    /// - Parameter displayName: The name in the room. It is ignored above the pattern limit.
    package init(_ user: UserID, displayName: String?) {
        self.user = user
        userName = String(user.localpart)
        let name = displayName ?? ""
        self.displayName = name.unicodeScalars.dropFirst(Glob.lengthMax).isEmpty ? name : ""
    }

    /// Returns false if a body with these words contains neither of the user's names.
    package func mayBeNamed(in words: WordFilter) -> Bool {
        words.mayContain(userName) || words.mayContain(displayName)
    }
}

/// The result of evaluating one user's push rules for an event.
package struct PushOutcome: Equatable, Sendable {
    /// Whether the event counts as unread.
    package let notifies: Bool
    /// Whether the event is sent to pushers. An encrypted event can be pushed without counting as
    /// unread, because only the app can decide whether the event mentions the user.
    package fileprivate(set) var pushes: Bool
    /// Whether the event is highlighted. This implies `notifies`.
    package let highlights: Bool
    /// The rule's tweaks, `highlight` and `sound` included, in the rule's order.
    package let tweaks: [JSONValue.Member]
    /// The rule that matched.
    package let ruleID: String?

    package static let nothing = PushOutcome(ruleID: nil, actions: [])

    init(ruleID: String?, actions: [JSONValue]) {
        self.ruleID = ruleID
        notifies = actions.contains("notify")
        pushes = notifies
        var tweaks: [JSONValue.Member] = []
        for action in actions {
            guard let name = action["set_tweak"]?.string else { continue }
            // A highlight without a value means true.
            let value = action["value"] ?? (name == "highlight" ? true : .null)
            tweaks.append(.init(name, value))
        }
        self.tweaks = tweaks
        highlights = notifies && tweaks.last { $0.key == "highlight" }?.value == true
    }

    /// The sound to play, such as `default`.
    package var sound: String? { tweaks.last { $0.key == "sound" }?.value.string }
}

/// One user's push rules, compiled for evaluation. Rebuild it only when the rules change, and share
/// `defaults` among all users without changes.
package struct PushRuleSet: Sendable {
    private struct Rule: Sendable {
        /// The lower-case event type that the rule requires, or nil for any type. It is checked
        /// first, because it excludes most rules.
        let type: String?
        let conditions: [PushCondition]
        let outcome: PushOutcome
        /// The number of conditions that may scan the event's content.
        let contentScans: Int
        /// Whether a match only causes a push, and leaves the count and the sound to later rules.
        let onlyPushes: Bool

        init(_ conditions: [PushCondition], _ outcome: PushOutcome) {
            var type: String?
            self.conditions = conditions.filter { condition in
                guard type == nil, case .equals(.type, let name) = condition else { return true }
                type = name
                return false
            }
            self.type = type
            self.outcome = outcome
            contentScans = conditions.count { $0.readsContent }
            onlyPushes =
                outcome.ruleID == encryptedEventRule && outcome.notifies && outcome.tweaks.isEmpty
        }

        private var appliesToMemberEvents: Bool { type == nil || type == "m.room.member" }
        var silencesMembers: Bool {
            appliesToMemberEvents && conditions.isEmpty && !outcome.notifies
        }
        /// Whether the rule can notify a joined user of a member event. Rules about the user's own
        /// member event are excluded, because no other user changes it while the user is joined.
        var mayNotifyOfMembers: Bool {
            appliesToMemberEvents && outcome.notifies
                && !conditions.contains { if case .stateKeyIsOwner = $0 { true } else { false } }
        }
    }

    /// The maximum bytes of content read for one event and one user: 32 scans of the largest event,
    /// or 500 scans of a 4 KiB event. A rule that would exceed it does not match. Rules about
    /// rooms, senders, types and mentions read no content.
    private static let workMax = 2 << 20

    /// The enabled rules that can match, in order of priority.
    private let rules: [Rule]

    /// The sum of the cost factors of the conditions that may read all of an event's content.
    private let contentWorkPerByte: Int
    /// The same for the conditions that read a field outside the content, such as the type.
    private let fieldWorkPerByte: Int
    /// The work of all conditions that does not depend on the event.
    private let fixedWork: Int

    /// Whether no member event can notify a joined user. Most custom rules leave this true.
    package let ignoresMemberEvents: Bool
    /// Whether a user-defined rule needs the recipient's display name.
    private let usesDisplayName: Bool

    /// The server-default rules, for users who have changed nothing.
    package static let defaults = PushRuleSet(
        // Conditions on the owner are compiled without the ID, so any user ID works here.
        PushRules(defaultsFor: UserID(trusted: "@anybody:localhost"))
    )

    package init(_ rules: PushRules) {
        let compiled = PushRuleKind.allCases.flatMap { kind in
            rules[kind].compactMap { rule -> Rule? in
                guard rule.isEnabled else { return nil }
                var conditions = Self.conditions(of: rule, kind, owner: rules.user)
                if rule.isDefault, legacyMentionRules.contains(rule.id) {
                    conditions.insert(.mentionsAreUnknown, at: 0)
                }
                let isDead = conditions.contains { if case .never = $0 { true } else { false } }
                guard !isDead else { return nil }
                return Rule(conditions, PushOutcome(ruleID: rule.id, actions: rule.actions))
            }
        }
        self.rules = compiled
        let conditions = compiled.flatMap { rule in
            rule.conditions + (rule.type.map { [PushCondition.equals(.type, $0)] } ?? [])
        }
        contentWorkPerByte = conditions.filter(\.readsContent).reduce(0) { $0 + $1.costFactor }
        fieldWorkPerByte = conditions.filter { $0.readsText && !$0.readsContent }.reduce(0) {
            $0 + $1.costFactor
        }
        fixedWork = conditions.reduce(0) { $0 + $1.fixedWork }
        // The first relevant rule decides: either one that may notify, or one that matches all
        // member events and does not notify.
        let decisive = compiled.first { $0.mayNotifyOfMembers || $0.silencesMembers }
        ignoresMemberEvents = decisive?.mayNotifyOfMembers != true
        usesDisplayName = compiled.contains { rule in
            !legacyMentionRules.contains(rule.outcome.ruleID ?? "")
                && rule.conditions.contains {
                    if case .containsDisplayName = $0 { true } else { false }
                }
        }
    }

    private static func conditions(
        of rule: PushRule,
        _ kind: PushRuleKind,
        owner: UserID
    ) -> [PushCondition] {
        switch kind {
        case .override, .underride:
            rule.conditions.map { PushCondition($0, owner: owner) }
        case .content where rule.isDefault:
            [.containsUserName]
        case .content:
            [rule.pattern.map { .bodyMatches(Glob($0)) } ?? .never]
        case .room:
            [.isInRoom(RoomID(trusted: rule.id))]
        case .sender:
            [.isFrom(UserID(trusted: rule.id))]
        }
    }

    /// Returns whether the outcome for `event` can depend on the recipient's names.
    package func needsNames(for event: PushEvent) -> Bool {
        event.body != nil && (usesDisplayName || event.mentionedUsers == nil)
    }

    /// Estimates the work of evaluating every rule for `event`, in bytes read.
    ///
    /// Callers that evaluate many events subtract the result from a budget.
    package func work(for event: PushEvent) -> Int {
        fixedWork + contentWorkPerByte * event.contentBytes
            + fieldWorkPerByte * event.longestFieldBytes
    }

    /// Returns the outcome of the first rule that matches. Users are never notified of their own
    /// events.
    package func evaluate(
        _ event: PushEvent,
        in room: PushRoom,
        for recipient: PushRecipient
    ) -> PushOutcome {
        guard event.sender != recipient.user else { return .nothing }
        var workLeft = Self.workMax
        let hasDisplayName = needsNames(for: event) && event.bodyContains(recipient.displayName)
        var outcome = PushOutcome.nothing
        var isPushed = false
        // Use indexes, because copying a rule out of the array would add reference counting.
        rules: for index in rules.indices {
            if let type = rules[index].type, type != event.lowercasedType { continue }
            let work = rules[index].contentScans * event.contentBytes
            if work > workLeft { continue }
            workLeft -= work
            for condition in rules[index].conditions
            where !condition.holds(event, room, recipient, hasDisplayName: hasDisplayName) {
                continue rules
            }
            guard rules[index].onlyPushes else {
                outcome = rules[index].outcome
                break
            }
            isPushed = true
        }
        if isPushed { outcome.pushes = true }
        return outcome
    }
}
