package import Encryption
package import Homeserver
package import KeyValue
package import Keyspace
package import MatrixModel
import Primitives
import Projections
import Synchronization

/// Room, user and server keys in memory on this node, over the rows of its replica of the key
/// partition (architecture 2.6).
package final class KeyDirectory<Store: KeyValueReader>: KeyReader, Sendable {
    private struct State: Sendable {
        var ring: ClusterRing
        var rows: StateReader
        var known: [UInt64: KeyLookup] = [:]
        var signer: SigningKey?
        /// Counts calls of `forget`: what was read before one is not remembered after it.
        var forgotten: UInt64 = 0
    }

    private let store: Store
    private let state: Mutex<State>
    private static var knownMax: Int { 65_536 }

    package init(store: Store, ring: ClusterRing) {
        self.store = store
        state = Mutex(State(ring: ring, rows: StateReader(.first(of: .keys), store)))
    }

    /// Where the key partition's rows are, once a start knows.
    package func use(_ space: RowSpace) {
        state.withLock {
            $0.rows = StateReader(space, store)
            $0.known = [:]
        }
    }

    private var rows: StateReader { state.withLock { $0.rows } }

    /// After a change of the cluster's ring: new keys are wrapped under its newest epoch in use. An
    /// older generation than the one here is ignored: two changes may arrive the wrong way round.
    package func replace(_ ring: ClusterRing) {
        state.withLock {
            guard ring.generation > $0.ring.generation else { return }
            $0.ring = ring
        }
    }

    package var ring: ClusterRing { state.withLock { $0.ring } }

    /// Nil while the key partition was restated under a younger epoch than any in use here: the
    /// ring lacks what others hold, and they may drop the epochs it would wrap under.
    package var wrapper: WrapKey? {
        let wrapper = state.withLock { $0.ring.wrapper }
        guard let restated = try? rows.keyErasure().epoch, restated <= wrapper.epoch.number else {
            return nil
        }
        return wrapper
    }

    /// Nil until the server's own keys are in the rows.
    package var signer: SigningKey? {
        if let known = state.withLock({ $0.signer }) { return known }
        guard case .found(let seed) = key(ServerSecret.signingSeed.rawValue) else { return nil }
        let made = seed.withExposedBytes { seed in
            let name = Base64.encode(Digest(of: seed).bytes.prefix(4), urlSafe: true)
                .replacing("-", with: "_")
            return SigningKey(version: "w_" + name, seed: seed)
        }
        state.withLock { $0.signer = made }
        return made
    }

    package func key(_ id: UInt64) -> KeyLookup {
        let (known, before) = state.withLock { ($0.known[id], $0.forgotten) }
        if let known { return known }
        let found = load(id)
        switch found {
        case .absent, .lost: return found
        case .found, .destroyed: break
        }
        state.withLock {
            guard $0.forgotten == before else { return }
            if $0.known.count >= Self.knownMax { $0.known = [:] }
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
            $0.forgotten += 1
            for id in ids { $0.known[id] = nil }
        }
    }

    private func load(_ id: UInt64) -> KeyLookup {
        let rows = self.rows
        let isMade: Bool
        let row: [UInt8]?
        do {
            isMade = try rows.isKeyMade(id)
            row = try rows.wrappedKey(id)
        } catch { return .absent }
        guard let wrapped = row else { return isMade ? .lost : .absent }
        guard !wrapped.isEmpty else { return .destroyed }
        guard let header = try? WrappedHeader(of: wrapped[...]), header.id == KeyID(id),
            let secret = unwrap(wrapped)
        else { return .absent }
        return .found(secret)
    }

    package func unwrap(_ wrapped: [UInt8]) -> SecretKey? {
        guard let header = try? WrappedHeader(of: wrapped[...]),
            let key = state.withLock({ $0.ring.key(of: header.wrapEpoch) })
        else { return nil }
        return try? KeyWrap.unwrap(wrapped[...], as: header, with: key)
    }
}
