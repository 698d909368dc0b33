import MatrixModel
package import Primitives

/// A command with the partition that decides it.
package struct RoutedCommand: Sendable {
    package var command: Command
    package var partition: PartitionID

    package init(_ command: Command, to partition: PartitionID) {
        (self.command, self.partition) = (command, partition)
    }
}

extension CommandBatch {
    package static let itemsMax = 64
    /// The approximate size limit of a batch in the log. A larger command is submitted alone.
    private static let bytesMax = 1 << 20

    /// A command to submit, with the offsets of the original commands that it contains. It is a
    /// batch if there are several.
    package typealias Group = (routed: RoutedCommand, offsets: [Int])

    /// Combines the commands of each partition into as few commands as the limits allow. The
    /// commands must not depend on their order.
    package static func groups(
        of commands: [RoutedCommand],
        at level: FeatureLevel,
        mintID: () -> CommandID
    ) -> [Group] {
        var groups: [(offsets: [Int], items: [Item], bytes: Int)] = []
        var open: [PartitionID: Int] = [:]
        for (offset, routed) in commands.enumerated() {
            guard level.sharesEntries, let item = Item(routed.command) else {
                groups.append(([offset], [], 0))
                continue
            }
            let bytes = routed.command.action.bytesRecorded
            if let index = open[routed.partition], groups[index].items.count < itemsMax,
                groups[index].bytes + bytes <= bytesMax
            {
                groups[index].offsets.append(offset)
                groups[index].items.append(item)
                groups[index].bytes += bytes
            } else {
                open[routed.partition] = groups.count
                groups.append(([offset], [item], bytes))
            }
        }
        return groups.map { offsets, items, _ in
            var routed = commands[offsets[0]]
            if offsets.count > 1 {
                let action = Command.Action.commandBatch(CommandBatch(items: items))
                routed.command = Command(id: mintID(), resultLifetime: 0, action: action)
            }
            return (routed, offsets)
        }
    }

    package static var storesResult: Bool { false }
    /// Each command waits for its own scopes.
    package var scopes: [ByteString] { [] }
    /// No client waits for acknowledgements.
    package var mayWait: Bool {
        items.allSatisfy { if case .acknowledgeToDevice = $0.action { true } else { false } }
    }
    package var account: ByteString? { items.first?.command.action.payload.account }

    /// Decides the commands that need not wait. The batch itself waits only if all of them must, so
    /// that one busy account delays no other.
    ///
    /// The result omits the commands that must wait or are rejected. Their sender submits each of
    /// them alone, and so receives its error.
    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        var facts: [Fact] = []
        var results = [CommandResult?](repeating: nil, count: items.count)
        var (repeatedAfter, waits) = (LogIndex.zero, [LogIndex]())
        var positionsLeft = StreamPosition.eventsPerEntryMax
        for (offset, item) in items.enumerated() where item.positionCount <= positionsLeft {
            switch try decider.decide(item.command, context) {
            case .append(let added, let result):
                facts += added
                results[offset] = result
                positionsLeft -= item.positionCount
            case .repeated(let result, let after):
                results[offset] = result
                repeatedAfter = max(repeatedAfter, after)
            case .wait(let index): waits.append(index)
            case .rejected, .parked: break
            }
        }
        if !facts.isEmpty { return .append(facts, .batch(results)) }
        if waits.count == items.count, let first = waits.min() { return .wait(until: first) }
        return .repeated(.batch(results), after: repeatedAfter)
    }
}

extension CommandBatch.Item {
    /// Returns nil if the command needs its own log entry.
    package init?(_ command: Command) {
        let action: CommandBatch.Action
        switch command.action {
        case .claimKeys(let claim): action = .claimKeys(claim)
        case .sendToDevice(let send): action = .sendToDevice(send)
        case .acknowledgeToDevice(let taken): action = .acknowledgeToDevice(taken)
        default: return nil
        }
        self.init(id: command.id, resultLifetime: command.resultLifetime, action: action)
    }

    fileprivate var command: Command {
        let action: Command.Action =
            switch action {
            case .claimKeys(let claim): .claimKeys(claim)
            case .sendToDevice(let send): .sendToDevice(send)
            case .acknowledgeToDevice(let taken): .acknowledgeToDevice(taken)
            }
        return Command(id: id, resultLifetime: resultLifetime, action: action)
    }

    /// The greatest number of stream positions that the command can take in its log entry.
    fileprivate var positionCount: Int {
        if case .sendToDevice(let send) = action { send.messages.count } else { 0 }
    }
}
