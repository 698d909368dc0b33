package import Encryption
package import Homeserver
package import KeyValue
package import MatrixModel
import Primitives
package import Projections
import Synchronization

/// An in-memory cache of unwrapped room, user and server keys, backed by this node's replica of the
/// key partition.
package final class KeyDirectory<Store: KeyValueReader>: KeyReader, Sendable {
    private struct State: Sendable {
        var ring: ClusterKeyRing
        var rows: StateReader
        var known: [UInt64: KeyLookup] = [:]
        var signer: SigningKey?
        var generationRows: [ServerKeyGenerationRow] = []
        var generations: [ServerKeyGeneration] = []
        /// The number of calls to `forget`. A key that was read before such a call must not be
        /// cached after it.
        var invalidationCount: UInt64 = 0
    }

    private let store: Store
    private let state: Mutex<State>
    /// The secret of each generation that was ever readable, by key ID. The lock also keeps an
    /// older list of generations from replacing a newer one.
    private let generationSecrets = Mutex<[UInt64: SecretKey]>([:])
    private static var cacheSizeMax: Int { 65_536 }

    package init(store: Store, ring: ClusterKeyRing) {
        self.store = store
        state = Mutex(State(ring: ring, rows: StateReader(.first(of: .keys), store)))
    }

    /// Sets the location of the key partition's rows, once startup has determined it, and clears
    /// the cache.
    package func use(_ space: RowSpace) {
        state.withLock {
            $0.rows = StateReader(space, store)
            $0.known = [:]
            $0.invalidationCount += 1
        }
        reloadGenerations(isReplacement: true)
    }

    private var rows: StateReader { state.withLock { $0.rows } }

    /// Installs a changed cluster key ring. New keys are wrapped with its newest active epoch.
    ///
    /// A generation that is not newer than the current one is ignored, because two changes can
    /// arrive out of order.
    package func replace(_ ring: ClusterKeyRing) {
        state.withLock {
            guard ring.generation > $0.ring.generation else { return }
            $0.ring = ring
        }
        reloadGenerations()
    }

    package var generationRows: [ServerKeyGenerationRow] { state.withLock { $0.generationRows } }

    /// The server key generations that this node can decrypt, oldest first.
    var generations: [ServerKeyGeneration] {
        let (known, rows) = state.withLock { ($0.generations, $0.generationRows) }
        guard known.count <= rows.count else { return known }
        reloadGenerations()
        return state.withLock { $0.generations }
    }

    /// Reads the server key generations again. Call this when the key partition's rows change.
    ///
    /// Generations are only ever added, so a failed read or a replay forgets none.
    ///
    /// - Parameter isReplacement: Whether the rows replace those of a replica that may be wrong.
    func reloadGenerations(isReplacement: Bool = false) {
        generationSecrets.withLock { secrets in
            let (known, before) = state.withLock { ($0.generations, $0.generationRows) }
            let stored = try? rows.serverKeyGenerations()
            let kept = isReplacement && stored != nil ? [] : before
            let all = Set(kept + (stored ?? [])).sorted { $0.keyID < $1.keyID }
            guard isReplacement || known.count <= all.count else { return }
            for id in [ServerSecret.tokenMAC.rawValue] + all.map(\.keyID) {
                if case .found(let secret) = key(id) { secrets[id] = secret }
            }
            // Two timelines can use the same number, but key IDs increase across restores.
            let (readable, firstTrusted) = (secrets, all.firstTrusted?.keyID ?? 0)
            func generation(_ number: UInt32, keyID: UInt64) -> ServerKeyGeneration? {
                guard let secret = readable[keyID] else { return nil }
                return ServerKeyGeneration(
                    number: number,
                    secret: secret,
                    isCompromised: keyID < firstTrusted
                )
            }
            let first = generation(0, keyID: ServerSecret.tokenMAC.rawValue)
            let later = all.map { generation($0.number, keyID: $0.keyID) }
            state.withLock {
                $0.generationRows = all
                $0.generations = ([first] + later).compactMap { $0 }
            }
        }
    }

    package var ring: ClusterKeyRing { state.withLock { $0.ring } }

    /// The key that wraps new content keys.
    ///
    /// It is nil while the key partition has been re-wrapped under an epoch that is newer than this
    /// node's active epoch. The local key ring is then out of date, and other nodes may drop the
    /// epoch that it would use.
    package var wrapper: WrapKey? {
        let wrapper = state.withLock { $0.ring.currentWrapKey }
        guard let restated = try? rows.keyErasure().epoch, restated <= wrapper.epoch.number else {
            return nil
        }
        return wrapper
    }

    /// The server's signing key, or nil until the server keys are in the state store.
    package var signer: SigningKey? {
        if let known = state.withLock({ $0.signer }) { return known }
        guard case .found(let seed) = key(ServerSecret.signingSeed.rawValue) else { return nil }
        let made = SigningKey.server(seed: seed)
        state.withLock { $0.signer = made }
        return made
    }

    package func key(_ id: UInt64) -> KeyLookup {
        let (known, before) = state.withLock { ($0.known[id], $0.invalidationCount) }
        if let known { return known }
        let found = load(id)
        switch found {
        case .absent, .lost: return found
        case .found, .destroyed: break
        }
        state.withLock {
            guard $0.invalidationCount == before else { return }
            if $0.known.count >= Self.cacheSizeMax { $0.known = [:] }
            $0.known[id] = found
        }
        return found
    }

    package func nextKeyID() throws -> UInt64 {
        let rows = self.rows
        return try rows.counter(rows.keys.keyAllocation)
    }

    package func forget(_ ids: [UInt64]) {
        state.withLock {
            $0.invalidationCount += 1
            for id in ids { $0.known[id] = nil }
        }
    }

    private func load(_ id: UInt64) -> KeyLookup {
        let rows = self.rows
        let wasCreated: Bool
        let row: [UInt8]?
        do {
            wasCreated = try rows.wasKeyCreated(id)
            row = try rows.wrappedKey(id)
        } catch { return .absent }
        guard let wrapped = row else { return wasCreated ? .lost : .absent }
        guard !wrapped.isEmpty else { return .destroyed }
        guard let header = try? WrappedHeader(of: wrapped[...]), header.id == KeyID(id),
            let secret = unwrap(wrapped)
        else { return .absent }
        return .found(secret)
    }

    /// Decrypts a wrapped key. Returns nil if it is invalid or if the key ring lacks its epoch.
    package func unwrap(_ wrapped: [UInt8]) -> SecretKey? {
        guard let header = try? WrappedHeader(of: wrapped[...]),
            let key = state.withLock({ $0.ring.key(of: header.wrapEpoch) })
        else { return nil }
        return try? KeyWrap.unwrap(wrapped[...], as: header, with: key)
    }
}
