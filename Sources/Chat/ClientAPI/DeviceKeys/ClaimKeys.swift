import Commands
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Partitions
import Platform
import Primitives
import Queries
import Synchronization

/// `POST /_matrix/client/v3/keys/claim`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3keysclaim>
extension Endpoint {
    static let claimKeys = Endpoint(
        .post,
        "/keys/claim",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let isVisible = try await call.keyUserFilter()
        let commands = try call.claims(try call.body().requiredObject("one_time_keys"))
            .filter { isVisible($0.userID) }
        let keys = try await call.keyView(of: commands.map(\.userID))
        let outcomes = try await call.claim(commands, from: keys)
        // Omit users whose claims failed, because the other users' keys have already been claimed.
        let claimed = outcomes.compactMap { try? $0.get() }
        // An error would stop the client from sending to the room until the other region returns.
        let isCutOff = commands.allSatisfy {
            keys.unavailable.contains($0.userID) && call.isDistant(call.partition(of: $0.userID))
        }
        if claimed.isEmpty, !isCutOff, let outcome = outcomes.first { _ = try outcome.get() }
        return Reply { writer in
            writer.key("one_time_keys")
            writer.object { writer in
                for (user, keys) in claimed where keys != "{}" {
                    writer.key(user)
                    writer.raw(Array(keys.utf8))
                }
            }
            call.writeFailures(omitsUsers: claimed.count < outcomes.count, into: &writer)
        }
    }
}

extension Call {
    /// Clients keep about 50 one-time keys on the server, so an online device stays above this count.
    private static let reservedKeyCount = 40

    /// Returns one command per user, because users' keys are in different partitions.
    fileprivate func claims(_ wanted: JSONView) throws(MatrixError) -> [ClaimKeys] {
        var commands: [ClaimKeys] = []
        var count = 0
        for user in wanted.members {
            let owner = try UserID.parse(user.key, in: "one_time_keys")
            guard user.value.isObject else {
                throw .badJSON("one_time_keys must map each user ID to an object")
            }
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

    /// Claims the keys of several users, and returns the JSON of each user's keys, in any order.
    fileprivate func claim(
        _ requested: [ClaimKeys],
        from keys: KeyView
    ) async throws -> [Result<(UserID, String), any Error>] {
        var outcomes: [Result<(UserID, String), any Error>] = []
        var pending: [(claim: ClaimKeys, wait: UInt64?)] = []
        var roomMates = try RoomMates(of: user, in: keys.view)
        for claim in requested {
            let owner = claim.userID
            do {
                guard !keys.unavailable.contains(owner) else { throw MatrixError.keysUnavailable }
                // The keys of a deactivated user are kept only for a reactivation.
                if try keys.view.account(owner)?.isDeactivated == true {
                    outcomes.append(.success((owner, "{}")))
                } else if keys.unconfirmed.contains(owner) {
                    // Only the leader can give out a one-time key at most once.
                    outcomes.append(.success((owner, try keys.view.fallbackKeys(for: claim))))
                } else if let limited = try applyLimits(to: claim, in: keys.view, &roomMates) {
                    pending.append(limited)
                } else {
                    outcomes.append(.success((owner, "{}")))
                }
            } catch {
                outcomes.append(.failure(error))
            }
        }
        let commands = pending.map { claim, _ in
            let command = gateway.commands.command(for: .claimKeys(claim))
            return RoutedCommand(command, to: partition(of: claim.userID))
        }
        // A cut that begins now must not delay each batch of users again.
        let hasLostLink = Atomic(false)
        let results = await performAll(commands) { routed in
            guard self.isDistant(routed.partition) else {
                return try await self.gateway.perform(routed.command, in: routed.partition)
            }
            guard !hasLostLink.load(ordering: .relaxed) else { throw MatrixError.keysUnavailable }
            do throws(MatrixError) { return try await self.submitToOtherRegion(routed) } catch {
                if error.status == 503 { hasLostLink.store(true, ordering: .relaxed) }
                throw error
            }
        }
        return outcomes
            + zip(pending, results).map { limited, result in
                let (claim, wait) = limited
                return Result {
                    (claim.userID, try claimedKeys(of: claim, result, wait: wait, in: keys.view))
                }
            }
    }

    /// Returns the part of a claim that the rate limits allow, or nil if no device remains. If the
    /// caller is above a limit, the result includes the milliseconds to wait.
    ///
    /// Above the rate limit for this pair of users, the caller receives only fallback keys. The
    /// caller can then still encrypt, but cannot use up the one-time keys that other users need.
    /// All callers who share no room with the owner also have one common limit. It is twice as
    /// large, so that a single caller cannot use it up.
    ///
    /// These limits refill while a device is offline. A device without a fallback key would become
    /// unreachable, so its last keys have a further limit that refills 1,000 times more slowly.
    private func applyLimits(
        to requested: ClaimKeys,
        in view: ReadView,
        _ roomMates: inout RoomMates
    ) throws -> (claim: ClaimKeys, wait: UInt64?)? {
        var command = requested
        var wait: UInt64?
        // Clients keep asking for devices that have no keys, so those requests do not count.
        if try view.hasOneTimeKey(for: command) {
            let pair: ByteString = "\(user) \(command.userID)"
            wait = gateway.limiter.take(.keyClaim, pair, now: .now)
            if wait == nil, command.userID != user, try !roomMates.contains(command.userID) {
                let unrelated: ByteString = "unrelated \(command.userID)"
                wait = gateway.limiter.take(.keyClaim, unrelated, cost: 0.5, now: .now)
            }
            command.isFallbackOnly = wait != nil
            let reserved = try view.requests(of: command, withinReserve: Self.reservedKeyCount)
            if wait == nil, !reserved.isEmpty,
                gateway.limiter.take(.reservedKeyClaim, pair, now: .now) != nil
            {
                // Status 429 would make the client wait for days, even after an upload of keys.
                command.requests.removeAll(where: reserved.contains)
                if command.requests.isEmpty { return nil }
            }
        } else {
            command.isFallbackOnly = true
        }
        return (command, wait)
    }

    /// Returns the JSON of the keys that a claim has received.
    private func claimedKeys(
        of claim: ClaimKeys,
        _ result: Result<CommandResult, any Error>,
        wait: UInt64?,
        in view: ReadView
    ) throws -> String {
        if case .failure(let error as MatrixError) = result, error.status == 503,
            isDistant(partition(of: claim.userID))
        {
            return try view.fallbackKeys(for: claim)
        }
        guard case .text(let keys) = try result.get() else { return "{}" }
        if keys == "{}", let wait {
            throw MatrixError.limitExceeded(retryAfterMilliseconds: Int64(clamping: wait))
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

    /// Submits claims to another region, where they are retried only briefly.
    private func submitToOtherRegion(
        _ routed: RoutedCommand
    ) async throws(MatrixError) -> CommandResult {
        let (commands, command, partition) = (gateway.commands, routed.command, routed.partition)
        // An attempt without a response ends after about the whole timeout.
        let lastAttempt = MonotonicTime.now.adding(
            milliseconds: KeyView.distantTimeoutMilliseconds / 2
        )
        return try await commands.submitWithRetries(confinedTo: partition) { done in
            guard MonotonicTime.now < lastAttempt else { return done(.rejected(.keysUnavailable)) }
            commands.node.submit(command, to: partition, done)
        }
    }
}

extension Call {
    /// Writes the `failures` of a key query or claim. The specification lists failures by server,
    /// so this server's name shows that the response is incomplete.
    func writeFailures(omitsUsers: Bool, into writer: inout JSONWriter) {
        writer.key("failures")
        writer.object { writer in
            guard omitsUsers else { return }
            let failure: JSONValue = [
                "status": 503, "errcode": "M_UNKNOWN",
                "error": .string(MatrixError.keysUnavailable.message),
            ]
            writer.key(settings.serverName)
            writer.value(failure)
        }
    }
}
