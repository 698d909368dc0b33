import AdminDefinitions
import AdminProtocol
import Encryption
import Glibc
import Homeserver
import MultiRaft
import NodeRuntime
import Platform
import Primitives

/// The rotation of the server keys.
extension AdminCommands {
    private static var rotationStepSeconds: UInt64 { 60 }

    /// Adds a server key generation, and waits until this node uses it.
    func rotateServerKeys(
        _ request: ServerKeyRotationRequest
    ) throws(AdminFailure) -> ServerKeyRotationResponse {
        try waiting { [node] in try await node.readBarrier([.control, .keys]) }
        let removed = UInt32(try reading { try node.formerNodes().count })
        try wait(for: "the replacement of the wrap key that removed nodes have") {
            try node.keyErasure().excludes(removedNodes: removed)
        }
        let command = RotateServerKeys(isCompromised: request.compromised, removedNodes: removed)
        _ = try submit(.rotateServerKeys(command), to: .keys)
        try waiting { [node] in try await node.readBarrier([.keys]) }
        let rows = try reading { try node.view().reader(.keys).serverKeyGenerations() }
        let number = rows.last?.number ?? 0
        try wait(for: "the new server keys to reach this node") {
            node.serverKeyGenerations.contains { $0.number == number }
        }
        return ServerKeyRotationResponse(serverKeyGeneration: Int64(number))
    }

    private func wait(for step: String, _ isDone: () throws -> Bool) throws(AdminFailure) {
        let end = WallTime.now.adding(milliseconds: Self.rotationStepSeconds * 1_000)
        while try !reading(isDone) {
            guard WallTime.now < end else {
                throw AdminFailure(
                    code: "E-CLUSTER-QUORUM",
                    message: "Timed out while waiting for \(step). Check `warbler cluster status`, "
                        + "start the nodes that are down, and repeat the command."
                )
            }
            usleep(100_000)
        }
    }
}
