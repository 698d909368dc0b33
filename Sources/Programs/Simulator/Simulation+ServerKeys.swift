import Encryption
import Homeserver
import MultiRaft
import Partitions
import Primitives

/// The workload of server key rotations. Clients then read content of several generations.
extension Simulation {
    /// Submits a rotation on any node. The command is not retried.
    func rotateServerKeys() {
        guard !isHealed else { return }
        events.add(.keyRotation, at: now + keyRandom.within(Span.seconds(1)...Span.seconds(20)))
        let number = keyRandom.one(of: present)
        guard nodes[number].process?.readPath != nil, nodes[number].pausedUntil <= now else {
            return
        }
        submitRotation(at: number, isCompromised: keyRandom.happens(.perMille(300)))
    }

    func submitRotation(at number: Int, isCompromised: Bool) {
        guard let process = nodes[number].process else { return }
        let rotation = RotateServerKeys(isCompromised: isCompromised, removedNodes: 0)
        let command = Command(
            id: process.node.mintCommandID(),
            resultLifetime: 0,
            action: .rotateServerKeys(rotation)
        )
        process.node.submit(command, to: .keys) { _ in }
        wake(number)
    }

    /// Checks that all nodes use the same generations, and that these are numbered without gaps.
    func checkServerKeys() throws(Violation) {
        let lists = present.compactMap { nodes[$0].process?.node.serverKeyGenerations }
        let texts = lists.map { list in
            list.map { "\($0.number) \($0.secret.fingerprint) \($0.isCompromised)" }
        }
        guard Set(texts).count <= 1,
            lists.allSatisfy({ list in list.map { Int($0.number) } == Array(list.indices) })
        else { throw Violation("all nodes have the same server key generations", "\(texts)") }
    }
}
