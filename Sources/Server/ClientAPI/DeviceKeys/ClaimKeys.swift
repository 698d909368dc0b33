import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Platform
import Primitives

/// `POST /_matrix/client/v3/keys/claim`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3keysclaim>
extension Endpoint {
    static let claimKeys = Endpoint(.post, "/keys/claim") { call in
        let commands = try call.claims(try call.body().requiredObject("one_time_keys"))
        let outcomes = await call.forEach(commands) { command in
            (command.userID, try await call.claim(command))
        }
        // Omit users whose claims failed, because the other users' keys have already been claimed.
        let claimed = outcomes.compactMap { try? $0.get() }
        if claimed.isEmpty, let outcome = outcomes.first { _ = try outcome.get() }
        return Reply { writer in
            writer.key("one_time_keys")
            writer.object { writer in
                for (user, keys) in claimed where keys != "{}" {
                    writer.key(user)
                    writer.raw(Array(keys.utf8))
                }
            }
            writer.key("failures")
            writer.object { _ in }
        }
    }
}

extension Call {
    /// Returns one command per user, because users' keys are in different partitions.
    fileprivate func claims(_ wanted: JSONView) throws(MatrixError) -> [ClaimKeys] {
        var commands: [ClaimKeys] = []
        var count = 0
        for user in wanted.members {
            let owner = try UserID.parse(user.key, in: "one_time_keys")
            var requests: [ClaimKeys.DeviceKeyRequest] = []
            for device in user.value.members {
                guard let algorithm = device.value.string else {
                    throw .badJSON("one_time_keys must specify an algorithm for each device")
                }
                try MatrixError.checkKey(algorithm, "An algorithm name")
                let deviceID = try DeviceID.parse(device.key, in: "one_time_keys")
                requests.append(
                    ClaimKeys.DeviceKeyRequest(deviceID: deviceID, algorithm: ByteString(algorithm))
                )
            }
            count += requests.count
            guard requests.count <= SendToDevice.messagesMax, count <= devicesMax else {
                throw .tooLarge("A request may specify at most \(devicesMax) devices")
            }
            guard !requests.isEmpty else { continue }
            commands.append(ClaimKeys(userID: owner, requests: requests, claimant: self.user))
        }
        return commands
    }

    fileprivate func claim(_ command: ClaimKeys) async throws -> String {
        let partition = partition(of: command.userID)
        guard case .text(let keys) = try await perform(.claimKeys(command), in: partition) else {
            return "{}"
        }
        // The result is also stored in the log, and its size is known only now.
        gateway.limiter.charge(
            .bytesPerDay,
            user,
            cost: Double(keys.utf8.count),
            now: .now
        )
        return keys
    }
}
