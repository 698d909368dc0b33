import MatrixModel
package import Primitives
import Projections

extension MatrixError {
    static let tooManyAlgorithms = limitReached(
        "A device may have keys for at most \(UploadKeys.algorithmsMax) algorithms"
    )
}

extension UploadKeys {
    /// The maximum number of unclaimed one-time keys for one device. Clients maintain 50 to 100.
    package static let oneTimeMax = 1_000
    /// The maximum number of key algorithms for one device. Clients use two or three.
    package static let algorithmsMax = 10
    /// The number of names of claimed keys that are remembered. It covers more than one upload and
    /// its retries.
    static let namesMax = 500

    package var bytesRecorded: Int {
        (oneTime + fallbacks).reduce(published.count + Command.entryOverheadBytes) {
            $0 + $1.content.count + $1.name.utf8.count
        }
    }

    /// The device must not be removed, and its keys must not be claimed, while this command is in
    /// flight.
    package var scopes: [ByteString] {
        let device =
            published.isEmpty ? [ByteString(userID)] : MembershipRow.scopes(ofDevicesOf: userID)
        return device + [ClaimKeys.scope(of: userID)]
    }

    /// Stores the new keys.
    ///
    /// If a one-time key already exists with different content, the result is its name. The other
    /// keys are still accepted, because otherwise the device could never upload again.
    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let rows = decider.rows
        guard try rows.device(userID, deviceID) != nil else {
            return .rejected(.notFound("Device not found"))
        }
        let stored = try rows.deviceKeys(userID, deviceID) ?? DeviceKeysRow()
        let isNew = !published.isEmpty && published != stored.published
        guard
            !isNew || stored.published.isEmpty
                || publicKeys(of: stored.published) == publicKeys(of: published)
        else {
            return .rejected(
                .invalidParam(
                    "The identity keys of a device cannot be changed. Log in as a new device."
                )
            )
        }
        let known = try knownNames(in: &decider)
        let added = oneTime.filter { known[$0.name] == nil }
        let conflict = oneTime.first { known[$0.name].map(\.digest) ?? $0.digest != $0.digest }
        let counts = try rows.deviceCounts(userID, deviceID)
        guard added.count + Int(counts.oneTime.values.reduce(0, +)) <= Self.oneTimeMax else {
            return .rejected(
                .limitReached("A device may have at most \(Self.oneTimeMax) one-time keys")
            )
        }
        // If the upload has two fallback keys for one algorithm, the last one wins.
        let fallbacks = Dictionary(self.fallbacks.map { ($0.algorithm, $0) }) { $1 }.values
            .filter { !stored.fallbacks.contains($0) }.sorted { $0.name < $1.name }
        let algorithms = Set(counts.oneTime.keys)
            .union((added + fallbacks + stored.fallbacks).map(\.algorithm))
        guard algorithms.count <= Self.algorithmsMax else {
            return .rejected(.tooManyAlgorithms)
        }
        let result = conflict.map { CommandResult.text($0.name.raw) } ?? .done
        guard isNew || !added.isEmpty || !fallbacks.isEmpty else {
            return .repeated(result, after: .zero)
        }
        let fact = DeviceKeysUploaded(
            userID: userID,
            deviceID: deviceID,
            published: isNew ? published : [],
            oneTime: added,
            fallbacks: fallbacks,
            forgotten: try claimedKeys(known, rows).dropLast(Self.namesMax).map(\.name)
        )
        let notifications = isNew ? try decider.broadcastDeviceList(of: userID) : []
        return .append([.deviceKeysUploaded(fact)] + notifications, result)
    }

    /// Returns the names of the keys that have been claimed, oldest first.
    private func claimedKeys(
        _ known: [ByteString: OneTimeKeyNameRow],
        _ rows: StateReader
    ) throws -> [(name: ByteString, position: StreamPosition)] {
        var next: [ByteString: StreamPosition] = [:]
        for algorithm in Set(known.keys.map(NamedKey.algorithm)) {
            // Keys are claimed in upload order.
            next[algorithm] =
                try rows.nextOneTimeKey(userID, deviceID, algorithm)?.position ?? .end
        }
        return known.map { ($0.key, $0.value.position) }
            .filter { $0.1 < next[NamedKey.algorithm(of: $0.0)] ?? .end }
            .sorted { $0.1 < $1.1 }
    }
}
