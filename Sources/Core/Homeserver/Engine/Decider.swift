import Encryption
import KeyValue
package import Keyspace
package import MatrixModel
import MatrixRules
package import Primitives
package import Projections

/// Decides the commands of one partition on its leader (architecture 2.2). Holds what is decided
/// and not yet applied beside the rows; a replica that stops leading throws it away.
package struct Decider: Sendable {
    package let partition: PartitionID
    package let map: PartitionMap
    package let server: ServerName
    /// What the leader reads of its own rows.
    package let rows: StateReader
    let keys: any KeyReader
    /// Nil until the server's signing key is there.
    private var builder: EventBuilder?
    package var random: RandomStream
    package var limits = AccountLimits()
    package var space = StorageSpace.enough

    /// Rooms in memory, advanced by what was appended.
    var rooms: [RoomID: RoomHead] = [:]
    /// Users and aliases that an entry under way changes.
    var busy: [ByteString: LogIndex] = [:]
    /// Answers of commands under way.
    var answers: [CommandID: (answer: CommandAnswer, index: LogIndex)] = [:]
    /// Events under way, for redactions that follow at once.
    var eventsUnderWay: [EventID: EventUnderWay] = [:]
    /// The last message taken of each partition's outbox, and the entry that it is in.
    var inbox: [PartitionID: (sequence: UInt64, index: LogIndex)] = [:]
    var recipients = Recipients()
    /// Key IDs that are left to give out; nil: as in the rows.
    var keyBlock: KeyBlockRow?
    var nextKeyID: UInt64?
    var lastKeyID: UInt64?
    var keyIDsMistrustedBelow: UInt64?
    var contentKeys: [UInt64: [UInt64: ContentKey]] = [:]
    var contentKeyCount = 0
    /// Counts calls of `applied`.
    private(set) var passes = 0
    /// Counts uses of rooms.
    var uses: UInt64 = 0

    package static var roomsMax: Int { 1_024 }
    /// Bytes that the rooms held take together, roughly.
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

    /// Decides one command. Facts it returns are taken as appended at `context.nextIndex`: the
    /// caller must propose them, or call `reset()`.
    package mutating func decide(_ command: Command, _ context: DecisionContext) throws -> Decision
    {
        switch command.action {
        // The hot kind goes without the existential.
        case .sendEvent(let send): try carryOut(send, of: command, context)
        case .audited(let one):
            try carryOut(one.action.payload, of: command, with: one.draft, context)
        default: try carryOut(command.action.payload, of: command, context)
        }
    }

    private mutating func carryOut<Payload: CommandPayload>(
        _ payload: Payload,
        of command: Command,
        with draft: LineDraft? = nil,
        _ context: DecisionContext
    ) throws -> Decision {
        if Payload.isRemembered, let known = try earlierAnswer(to: command, context) {
            return known
        }
        if let refusal = space.refusal(of: payload) { return .rejected(refusal) }
        let scopes = payload.scopes
        if let index = scopes.compactMap({ busy[$0] }).max() { return .wait(until: index) }
        if let draft, !canSeal(draft) { return .parked }
        let decision = try payload.decide(in: &self, context)
        guard case .append(var facts, let answer) = decision else { return decision }
        if let draft { facts.append(try line(draft, of: payload, facts, context)) }
        if Payload.isRemembered {
            facts.append(
                .commandAnswered(
                    CommandAnswered(
                        command: command.id,
                        expiresAt: context.recordTime.adding(milliseconds: command.answerLifetime),
                        answer: answer.encoded
                    )
                )
            )
            answers[command.id] = (answer, context.nextIndex)
        }
        for scope in scopes + payload.scopesChanged {
            busy[scope] = context.nextIndex
            // A user's scope is their ID.
            recipients.forget(UserID(trusted: scope.raw))
        }
        return .append(facts, answer)
    }

    private func earlierAnswer(
        to command: Command,
        _ context: DecisionContext
    ) throws -> Decision? {
        if let known = answers[command.id] {
            return .repeated(known.answer, after: known.index)
        }
        guard let stored = try rows[rows.keys.commandResult(command.id)],
            stored.expiresAt >= context.recordTime
        else { return nil }
        return .repeated(try CommandAnswer(stored.answer), after: .zero)
    }

    /// Builds and signs this server's events; nil while its key is not on this node.
    mutating func eventBuilder() -> EventBuilder? {
        if builder == nil, let signer = keys.signer {
            builder = EventBuilder(server: server, signingKey: signer)
        }
        return builder
    }

    /// Forgets what no longer lies ahead of the rows.
    package mutating func applied(upTo index: LogIndex) {
        if !answers.isEmpty { answers = answers.filter { $0.value.index > index } }
        if !busy.isEmpty { busy = busy.filter { $0.value > index } }
        if !eventsUnderWay.isEmpty {
            eventsUnderWay = eventsUnderWay.filter { $0.value.index > index }
        }
        passes &+= 1
        forgetRooms(upTo: index)
    }

    /// Forgets everything that is not in rows: on losing the lead, or a refused proposal.
    package mutating func reset() {
        rooms = [:]
        busy = [:]
        answers = [:]
        eventsUnderWay = [:]
        inbox = [:]
        recipients = Recipients()
        keyBlock = nil
        nextKeyID = nil
        lastKeyID = nil
        // What was there before a loss does not grow: a block asked for meanwhile is a new one.
        if keyIDsMistrustedBelow == 0 { keyIDsMistrustedBelow = nil }
    }

    package mutating func forgetKeys() {
        contentKeys = [:]
        contentKeyCount = 0
    }
}
