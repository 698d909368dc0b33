import Homeserver
import MatrixModel
import MultiRaft
import Primitives
import Projections

/// Checks of the guarantees on which end-to-end encryption relies. A violation would leave a user
/// unable to decrypt a message.
extension Simulation {
    /// Completes a claim from the local replica if the client's node is cut off from the owner's
    /// region, as the gateway does. Returns whether it did.
    func claimLocally(_ number: Int) throws -> Bool {
        let client = population.clients[number]
        guard let operation = client.operation,
            case .claimKeys(let claim) = operation.command.action,
            map.areDistant(operation.partition, partition(of: client.user)),
            let node = nodes[client.node].process?.node,
            node.unreachablePartitions.contains(operation.partition),
            !node.view().withheld.contains(operation.partition)
        else { return false }
        try checkKeys(
            operation,
            .text(claim.fallbackKeys(in: node.view().reader(operation.partition)))
        )
        population.clients[number].operation = nil
        events.add(.client(number), at: now + population.pause())
        return true
    }

    /// Checks that a completed claim did not return a one-time key that was claimed before.
    func checkKeys(_ operation: Client.ClientOperation, _ result: CommandResult) throws {
        guard case .claim(let other) = operation.goal, case .text(let text) = result else { return }
        let device = population.clients[other].device
        let keys = try JSONDocument(parsing: Array(text.utf8)).root[device.raw]?.members.map(\.key)
        for key in keys ?? [] where !population.keysHandedOut.insert(ByteString(key)).inserted {
            throw Violation(
                "a one-time key is claimed at most once",
                "\(key) of \(population.clients[other].user) was claimed twice"
            )
        }
    }

    /// Checks that a device received all its to-device messages and was notified of all relevant
    /// key changes.
    func checkE2EEInbox(of client: Client, _ inbox: E2EEInbox) throws {
        for (sender, sent) in (population.toDeviceMessages[client.number] ?? [:]).sorted(by: {
            $0.key < $1.key
        }) {
            let received = Set(inbox.messages[sender] ?? [])
            guard let lost = sent.first(where: { !received.contains($0) }) else { continue }
            throw Violation(
                "no to-device message is lost",
                "to-device message \(lost) from \(sender) never reached \(client.user)"
            )
        }
        for other in population.clients {
            guard let since = other.keysSince,
                other.number == client.number || !Set(other.rooms).isDisjoint(with: client.rooms)
            else { continue }
            let queried = inbox.lastKeyQuery(at: other.user)
            guard queried < since else { continue }
            throw Violation(
                "users who share a room are notified of device key changes",
                "\(client.user) last queried the keys of \(other.user) at \(Span.text(queried)), "
                    + "but the keys changed at \(Span.text(since)) or later"
            )
        }
    }
}
