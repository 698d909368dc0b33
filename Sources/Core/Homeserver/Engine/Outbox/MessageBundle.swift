package import Primitives
import Projections

extension MessageBundle {
    /// The limit bounds the time for which one bundle delays other commands.
    package static let messagesMax = 32

    package var restoreRule: RestoreRule { .undo }
    /// Each message keeps its own rule. `ReconciliationPlan` looks inside bundles.
    package var recoveryRule: RecoveryRule { .reconciled }
    package var scopes: [ByteString] { messages.flatMap(\.payload.scopes) }
    package var scopesChanged: [ByteString] { messages.flatMap(\.payload.scopesChanged) }

    /// Returns the number of messages in an encoded bundle, or 1 for any other outbox message.
    package static func messageCount(of message: [UInt8]) -> Int {
        guard message.first == kind else { return 1 }
        var reader = ByteReader(message.dropFirst(2))
        return (try? reader.count(limit: messagesMax)) ?? 1
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        // The target's leader replaces the bundle with the effects of its messages.
    }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        // The copy costs as much as several messages, and only a profile update can wait for a key.
        let canPark = messages.contains { $0.payload is ProfileUpdateRequested }
        let saved = canPark ? decider : nil
        var (facts, context) = ([Fact](), context)
        for message in messages {
            switch try message.payload.receive(in: &decider, context) {
            case .recorded: facts.append(message.fact)
            case .replaced(let others):
                facts += others
                for case .eventAppended in others { context.eventCount += 1 }
            case .parked:
                guard var saved else { preconditionFailure("a message waits unexpectedly") }
                // Random bytes must not be used twice.
                saved.random = decider.random
                decider = saved
                return .parked
            }
        }
        return .replaced(try decider.bundlingMessages(in: facts))
    }
}

extension MessageBundle.Message {
    /// Returns nil if the message needs its own log entry.
    fileprivate init?(_ queued: OutboxQueued) throws {
        var reader = ByteReader(queued.message)
        switch try Fact(from: &reader) {
        case .deviceListChanged(let message): self = .deviceListChanged(message)
        case .profileUpdateRequested(let message): self = .profileUpdateRequested(message)
        case .membershipChanged(let message): self = .membershipChanged(message)
        default: return nil
        }
    }

    var fact: Fact {
        switch self {
        case .deviceListChanged(let message): .deviceListChanged(message)
        case .profileUpdateRequested(let message): .profileUpdateRequested(message)
        case .membershipChanged(let message): .membershipChanged(message)
        }
    }

    fileprivate var payload: any PartitionMessage {
        switch self {
        case .deviceListChanged(let message): message
        case .profileUpdateRequested(let message): message
        case .membershipChanged(let message): message
        }
    }
}

extension Decider {
    /// Returns `facts` with the outbox messages of each target combined into bundles, in order.
    ///
    /// Messages for other regions stay separate, because the limits of those queues depend on the
    /// kind of each message. The facts must not change a membership: an outbox is searched for
    /// new memberships and for copies of room state without looking inside bundles.
    func bundlingMessages(in facts: [Fact]) throws -> [Fact] {
        guard featureLevel.sharesEntries else { return facts }
        var result: [Fact] = []
        var bundles: [(offset: Int, target: PartitionID, messages: [MessageBundle.Message])] = []
        var open: [PartitionID: Int] = [:]
        for fact in facts {
            if case .outboxQueued(let queued) = fact {
                let target = PartitionID(queued.target)
                if !map.areDistant(partition, target),
                    let message = try MessageBundle.Message(queued)
                {
                    if let index = open[target],
                        bundles[index].messages.count < MessageBundle.messagesMax
                    {
                        bundles[index].messages.append(message)
                        continue
                    }
                    open[target] = bundles.count
                    bundles.append((result.count, target, [message]))
                } else {
                    open[target] = nil
                }
            }
            result.append(fact)
        }
        for (offset, target, messages) in bundles where messages.count > 1 {
            result[offset] = MessageBundle(messages: messages).queued(for: target)
        }
        return result
    }
}
