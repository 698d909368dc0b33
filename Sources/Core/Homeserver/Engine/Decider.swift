import Encryption
import KeyValue
package import MatrixModel
import MatrixRules
package import Primitives
package import Projections

/// The leader-side state machine that validates the commands of one partition and turns them into
/// facts.
///
/// In addition to reading the state store, it tracks changes that are decided but not yet applied.
/// A replica discards these changes when it loses leadership.
package struct Decider: Sendable {
    package let partition: PartitionID
    package let map: PartitionMap
    package let server: ServerName
    /// The reader for the leader's state store.
    package let rows: StateReader
    let keys: any KeyReader
    /// The event builder, or nil until the server's signing key is available.
    private var builder: EventBuilder?
    package var random: RandomStream
    package var limits = AccountLimits()
    /// The cluster's feature level as far as this node knows, which limits the formats of facts.
    package var featureLevel = FeatureLevel.lowest
    package var space = StorageSpace.enough
    /// The regional accounts that this node knows.
    package var homes: (any AccountDirectory.Storage)?
    /// Whether the sender of the next `QueueToDevice` has used up its quota in the outbox.
    package var isToDeviceQuotaExhausted = false
    /// The `files` of the command that is being decided, by their ID and use.
    var checkedFiles: [ByteString: [FileMention.Use: FileMention.Standing]] = [:]

    /// The cached rooms, including changes that are appended but not yet applied.
    var rooms: [RoomID: RoomHead] = [:]
    /// The scopes, such as users and aliases, that in-flight entries change, with the index of the
    /// latest such entry.
    var busyScopes: [ByteString: LogIndex] = [:]
    /// The results of in-flight commands.
    var pendingResults: [CommandID: (result: CommandResult, index: LogIndex)] = [:]
    /// The homes that in-flight entries assign.
    var pendingHomes: [UserID: (partition: PartitionID, index: LogIndex)] = [:]
    /// The in-flight events, so that a redaction that follows immediately can find its target.
    var inFlightEvents: [EventID: InFlightEvent] = [:]
    /// The last message accepted from each partition's outbox, and the index of the entry that
    /// contains it.
    var inbox: [PartitionID: (sequence: UInt64, index: LogIndex)] = [:]
    var recipients = RecipientCache()
    /// The audit allowances and summaries that in-flight entries change. A scope would limit the
    /// audit partition to one entry per round trip.
    var pendingAuditValues: [ByteString: (bytes: [UInt8], index: LogIndex)] = [:]
    /// An index at or after the latest `FenceDeletions`, or nil if none is known yet.
    var deletionFence: LogIndex?
    /// Whether the partition is known to await no reconciliation.
    var isOpen = false
    /// The key IDs that are still unallocated, or nil if the state store has the current value.
    var keyBlock: KeyBlockRow?
    var nextKeyID: UInt64?
    var lastKeyID: UInt64?
    var untrustedKeyIDsBelow: UInt64?
    var contentKeys: [UInt64: [UInt64: ContentKey]] = [:]
    var contentKeyCount = 0
    /// The number of calls to `applied(upTo:)`.
    private(set) var passes = 0
    /// The number of accesses to cached rooms.
    var uses: UInt64 = 0

    package static var roomsMax: Int { 1_024 }
    /// The approximate limit on the total size of the cached rooms, in bytes.
    package static var roomBytesMax: Int { 32 << 20 }
    package static var contentKeysMax: Int { 8_192 }

    package init(
        partition: PartitionID,
        map: PartitionMap,
        server: ServerName,
        rows: StateReader,
        keys: any KeyReader,
        random: RandomStream
    ) {
        self.partition = partition
        self.map = map
        self.server = server
        self.rows = rows
        self.keys = keys
        self.random = random
    }

    /// Decides one command.
    ///
    /// The decider assumes that the returned facts are appended at `context.nextIndex`. The caller
    /// must either propose them or call `reset()`.
    package mutating func decide(_ command: Command, _ context: DecisionContext) throws -> Decision
    {
        if !checkedFiles.isEmpty { checkedFiles = [:] }
        for file in command.files {
            checkedFiles[ByteString(file.mediaID), default: [:]][file.use] = file.standing
        }
        return switch command.action {
        // The most frequent command avoids the cost of the existential.
        case .sendEvent(let send): try decidePayload(send, of: command, context)
        case .audited(let one):
            try decidePayload(one.action.payload, of: command, with: one.draft, context)
        case .notifying(let wrapper): try decideNotifying(wrapper, of: command, context)
        case .usingReserve(let wrapper):
            try decideUsingReserve(wrapper.action, of: command, context)
        default: try decidePayload(command.action.payload, of: command, context)
        }
    }

    private mutating func decideUsingReserve(
        _ action: Command.Action,
        of command: Command,
        _ context: DecisionContext
    ) throws -> Decision {
        let actual = space
        if actual == .critical { space = .low }
        defer { space = actual }
        var unwrapped = command
        unwrapped.action = action
        return try decide(unwrapped, context)
    }

    private mutating func decidePayload<Payload: CommandPayload>(
        _ payload: Payload,
        of command: Command,
        with draft: AuditEntryDraft? = nil,
        _ context: DecisionContext
    ) throws -> Decision {
        if payload.needsStoredResult, let known = try earlierResult(to: command, context) {
            return known
        }
        if let rejection = space.rejection(of: payload) { return .rejected(rejection) }
        let scopes = payload.scopes
        if let index = scopes.compactMap({ busyScopes[$0] }).max() { return .wait(until: index) }
        if let draft, !canEncrypt(draft) { return .parked }
        let decision = try payload.decide(in: &self, context)
        guard case .append(var facts, let result) = decision else { return decision }
        if let draft { facts += try auditFacts(draft, of: payload, facts, context) }
        if payload.needsStoredResult {
            let lifetime = min(command.resultLifetime, limits.resultMilliseconds)
            facts.append(
                .commandCompleted(
                    CommandCompleted(
                        command: command.id,
                        expiresAt: context.logTime.adding(milliseconds: lifetime),
                        result: result.encoded
                    )
                )
            )
            pendingResults[command.id] = (result, context.nextIndex)
        }
        for scope in scopes + payload.scopesChanged {
            busyScopes[scope] = context.nextIndex
            // The scope of a user is the user ID.
            recipients.forget(UserID(trusted: scope.raw))
        }
        return .append(facts, result)
    }

    private func earlierResult(
        to command: Command,
        _ context: DecisionContext
    ) throws -> Decision? {
        if let known = pendingResults[command.id] {
            return .repeated(known.result, after: known.index)
        }
        guard let stored = try rows[rows.keys.commandResult(command.id)],
            stored.expiresAt >= context.logTime
        else { return nil }
        return .repeated(try CommandResult(stored.result), after: .zero)
    }

    /// Returns the builder that creates and signs this server's events, or nil if the signing key
    /// is not on this node yet.
    mutating func eventBuilder() -> EventBuilder? {
        if builder == nil, let signer = keys.signer {
            builder = EventBuilder(server: server, signingKey: signer)
        }
        return builder
    }

    /// Discards the in-flight state of all entries up to `index`, which the state store now
    /// reflects.
    package mutating func applied(upTo index: LogIndex) {
        if !pendingResults.isEmpty {
            pendingResults = pendingResults.filter { $0.value.index > index }
        }
        if !pendingHomes.isEmpty { pendingHomes = pendingHomes.filter { $0.value.index > index } }
        if !busyScopes.isEmpty { busyScopes = busyScopes.filter { $0.value > index } }
        if !pendingAuditValues.isEmpty {
            pendingAuditValues = pendingAuditValues.filter { $0.value.index > index }
        }
        if !inFlightEvents.isEmpty {
            inFlightEvents = inFlightEvents.filter { $0.value.index > index }
        }
        passes &+= 1
        evictRooms(upTo: index)
    }

    /// Discards all pending state that is not in the state store. Call this after losing leadership
    /// or after a rejected proposal.
    package mutating func reset() {
        rooms = [:]
        busyScopes = [:]
        pendingResults = [:]
        pendingHomes = [:]
        inFlightEvents = [:]
        inbox = [:]
        pendingAuditValues = [:]
        deletionFence = nil
        isOpen = false
        recipients = RecipientCache()
        keyBlock = nil
        nextKeyID = nil
        lastKeyID = nil
        // A non-zero bound is kept, because the set of IDs from before a data loss does not grow.
        // Any block requested since then is new.
        if untrustedKeyIDsBelow == 0 { untrustedKeyIDsBelow = nil }
    }

    package mutating func forgetKeys() {
        contentKeys = [:]
        contentKeyCount = 0
    }
}
