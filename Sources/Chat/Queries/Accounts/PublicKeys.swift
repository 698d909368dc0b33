import ChangeFeeds
import Homeserver
package import MatrixModel
import Primitives
import Projections

/// The public device keys and cross-signing keys of a user, which other users need for encryption
/// and verification. Each key is a JSON object with its signatures.
package struct PublicKeys: Sendable, Equatable {
    /// The identity keys of a device, with its display name.
    package struct Device: Sendable, Equatable {
        package let id: DeviceID
        package fileprivate(set) var keys: [UInt8]
        fileprivate let closure: InboxClosure?
    }

    package fileprivate(set) var devices: [Device] = []
    package fileprivate(set) var master: [UInt8]?
    package fileprivate(set) var selfSigning: [UInt8]?
    /// Returned only to the user who owns the key.
    package fileprivate(set) var userSigning: [UInt8]?
    fileprivate var masterID: ByteString?

    /// The approximate size in bytes, in memory and in a response.
    package var cost: Int {
        let crossSigning: Int = (master?.count ?? 0) + (selfSigning?.count ?? 0)
        return devices.reduce(384 + crossSigning + (userSigning?.count ?? 0)) {
            $0 + 96 + $1.keys.count + 48 * ($1.closure?.senders.count ?? 0)
        }
    }

    /// Adds the signatures that one user made of these keys.
    fileprivate mutating func add(_ signatures: [KeySignature], by signer: UserID) throws {
        guard !signatures.isEmpty else { return }
        func signed(_ key: [UInt8], _ id: ByteString?) throws -> [UInt8] {
            let matching = signatures.filter { $0.targetID == id }
            guard !matching.isEmpty else { return key }
            var object = try JSONValue(parsing: key, limits: .stored)
            var all = object["signatures"] ?? .object([])
            var own = all[signer.raw] ?? .object([])
            for signature in matching { own[signature.keyID.raw] = .string(signature.signature) }
            all[signer.raw] = own
            object["signatures"] = all
            return object.serialized()
        }
        for (number, device) in devices.enumerated() {
            devices[number].keys = try signed(device.keys, ByteString(device.id))
        }
        master = try master.map { try signed($0, masterID) }
    }
}

/// The users whose keys a client queries, each with device IDs. An empty array selects all devices.
package typealias KeyQuery = [(id: UserID, devices: [DeviceID])]

/// The signatures that a user has made of other users' keys. Only the signer may see them.
struct SignaturesOfOthers: Sendable {
    fileprivate static let countMax = 1_000

    /// Nil if there are too many to cache.
    fileprivate var byTarget: [UserID: [KeySignature]]?
}

extension ReadService {
    /// Like `ReadView.publicKeys`, for callers that must not block, such as an event loop. Returns
    /// nil if the query needs a read barrier or rows, or if its result is large.
    package func peekPublicKeys(
        _ query: KeyQuery,
        for requester: Requester
    ) -> [(id: UserID, keys: PublicKeys)]? {
        let partitions = (query.map(\.id) + [requester.userID]).lazy.map { self.partition(of: $0) }
        guard var view = viewWithoutBarrier(of: partitions) else { return nil }
        view.eventLoopBudget = EventLoopBudget()
        return try? view.selectKeys(query, for: requester)
    }
}

extension ReadView {
    /// Returns the public keys of those users whose accounts exist. Another device whose inbox is
    /// closed to the requester is omitted.
    package func publicKeys(
        _ query: KeyQuery,
        for requester: Requester
    ) throws(MatrixError) -> [(id: UserID, keys: PublicKeys)] {
        try mappingErrors { try selectKeys(query, for: requester) }
    }

    /// The work for each byte of keys, which may be parsed, serialised and copied.
    private static let workPerKeyByte = 8

    fileprivate func selectKeys(
        _ query: KeyQuery,
        for requester: Requester
    ) throws -> [(id: UserID, keys: PublicKeys)] {
        let viewer = requester.userID
        let signed = try signaturesOfOthers(by: viewer)?.byTarget
        guard signed != nil || eventLoopBudget == nil else { throw WouldBlock() }
        return try query.compactMap { user, devices in
            guard var keys = try ownersKeys(of: user) else { return nil }
            try eventLoopBudget?.spend(keys.cost * Self.workPerKeyByte)
            let wanted = Set(devices)
            keys.devices.removeAll {
                guard wanted.isEmpty || wanted.contains($0.id) else { return true }
                return $0.closure?.applies(to: viewer) == true
                    && requester != Requester(userID: user, deviceID: $0.id)
            }
            guard user != viewer else { return (user, keys) }
            keys.userSigning = nil
            let signatures =
                try signed.map { $0[user] ?? [] }
                ?? home(of: viewer).signatures(by: viewer, of: user)
            try keys.add(signatures, by: viewer)
            return (user, keys)
        }
    }

    private func signaturesOfOthers(by signer: UserID) throws -> SignaturesOfOthers? {
        try cached(service.caches.deviceKeys.signatures, of: signer, \.lastKeys) {
            var found: [KeySignature] = []
            try home(of: signer).signatures(by: signer) {
                if $0.target != signer { found.append($0) }
                return found.count <= SignaturesOfOthers.countMax
            }
            guard found.count <= SignaturesOfOthers.countMax else {
                return (SignaturesOfOthers(), 128)
            }
            let byTarget = Dictionary(grouping: found, by: \.target)
            return (SignaturesOfOthers(byTarget: byTarget), 128 + 512 * found.count)
        }
    }

    /// Returns all keys of a user with the user's own signatures, or nil if there is no account.
    private func ownersKeys(of user: UserID) throws -> PublicKeys? {
        var isDeactivated = false
        let keys = try cached(service.caches.deviceKeys.publicKeys, of: user, \.lastKeys) {
            guard let account = try account(user) else { return nil }
            // The keys are kept only for a reactivation, which the change feed does not track.
            isDeactivated = account.isDeactivated
            guard !isDeactivated else { return nil }
            let keys = try readKeys(of: account)
            return (keys, keys.cost)
        }
        return isDeactivated ? PublicKeys() : keys
    }

    private func readKeys(of account: AccountView) throws -> PublicKeys {
        let (user, home) = (account.userID, home(of: account.userID))
        var found = PublicKeys()
        for (id, row) in try home.publishedKeys(of: user) {
            var keys = row.published
            if let name = try account.device(id)?.name {
                var object = try JSONValue(parsing: keys, limits: .stored)
                object["unsigned"] = ["device_display_name": .string(name)]
                keys = object.serialized()
            }
            found.devices.append(PublicKeys.Device(id: id, keys: keys, closure: row.closure))
        }
        if let keys = try home.crossSigningKeys(of: user) {
            found.master = keys.master.isEmpty ? nil : keys.master
            found.masterID = CrossSigningKeys.id(of: keys.master)
            found.selfSigning = keys.selfSigning.isEmpty ? nil : keys.selfSigning
            found.userSigning = keys.userSigning.isEmpty ? nil : keys.userSigning
        }
        try found.add(home.signatures(by: user, of: user), by: user)
        return found
    }
}
