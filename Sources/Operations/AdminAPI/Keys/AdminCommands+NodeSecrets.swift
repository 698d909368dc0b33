import AdminProtocol
import ClusterService
import Configuration
import Encryption
import KeyFiles
import NodeStorage
import Primitives

/// The rotation of the secrets that a node reads from its configuration and cannot write itself.
extension AdminCommands {
    /// Begins the rotation to a root key, and completes it if the key provider supplies that key.
    func rotateRootKey(
        _ request: RootKeyRotationRequest
    ) throws -> RootKeyRotationResponse {
        guard let key = RootKeyText.key(in: Array(request.key.utf8)) else {
            throw AdminFailure.badArgument(
                "A root key must be 32 bytes in hexadecimal or Base64 form."
            )
        }
        // The provider may already supply the key of an earlier rotation, which must be kept.
        try files.completeRootRotation(configuration)
        try RecoveredDirectory.destroyOldKeyRings(in: files.directory)
        let wasPending = files.keyRings.isRotatingRoot
        try files.keyRings.beginRootRotation(to: key)
        if wasPending, !files.keyRings.isRotatingRoot {
            return RootKeyRotationResponse(
                rotation: "cancelled",
                fingerprint: key.fingerprint.description,
                nextStep: "The node accepts only its existing root key. Keep that key."
            )
        }
        try files.completeRootRotation(configuration)
        guard files.keyRings.isRotatingRoot else {
            // The old root key and an old copy of the key ring reveal the current data key.
            _ = try rotation.rotate()
            return RootKeyRotationResponse(
                rotation: "complete",
                fingerprint: key.fingerprint.description,
                nextStep: "Keep a copy of the current root key on another machine. Destroy a "
                    + "replaced key once no node uses it. An attacker who has that key and "
                    + "an earlier copy of the data directory can still act as this node. In "
                    + "that case, follow `warbler guide Incidents#respond-to-a-stolen-node`."
            )
        }
        let installation =
            switch configuration.keys.provider {
            case .file: "Store the new key in \(configuration.keys.path)"
            case .exec: "Make `keys.command` print the new key"
            case .env: "Restart the node with the new key in \(configuration.keys.variable)"
            }
        return RootKeyRotationResponse(
            rotation: "pending",
            fingerprint: key.fingerprint.description,
            nextStep: "The node accepts both root keys. \(installation), and then repeat "
                + "this command."
        )
    }

    /// Creates a join secret that the cluster accepts once it is in the nodes' configuration.
    func makeJoinSecret() throws -> JoinSecretResponse {
        JoinSecretResponse(joinSecret: try joinCredentials().makeJoinSecret(random: Entropy.bytes))
    }

    func joinCredentials() throws -> JoinCredentials {
        try waiting { [node] in try await NodeAdmission.joinCredentials(of: node) }
    }
}
