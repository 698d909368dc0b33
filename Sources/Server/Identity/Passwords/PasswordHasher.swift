package import Encryption
import MatrixModel
import Primitives
import Synchronization
import Platform

/// Hashes and checks passwords on a few threads of their own, in a short queue. Each hash takes tens
/// of milliseconds and megabytes: more at once would be an attack that pays for itself. Those who log in take
/// turns by where they come from, and stand back behind all who are logged in already.
package final class PasswordHasher: Sendable {
    /// The queue is full: try again in a moment.
    package struct Overloaded: Error {}
    /// libargon2 got no memory.
    package struct Failed: Error {}

    package enum Verdict: Sendable, Equatable {
        case wrong
        /// `isStale`: hashed otherwise than passwords are today.
        case right(isStale: Bool)
    }

    private let pool: WorkerPool
    private let turns: TurnTaking
    private let room: Mutex<WaitingRoom>
    private let cost: PasswordCost
    private let pepper: Pepper
    /// Checked in place of the hash of an account that does not exist: an answer takes equally
    /// long, whoever is asked for.
    private let decoy: String
    private let random: @Sendable (Int) -> [UInt8]

    private static let niceness: Int32 = 10

    /// - Parameters:
    ///   - threads: hashes at once; fewer where that would leave no processor for others.
    ///   - waitingMax: passwords under way, waiting or not; more are refused.
    ///   - random: fresh random bytes.
    package init(
        threads: Int = 2,
        waitingMax: Int = 64,
        cost: PasswordCost = .user,
        pepper: SecretKey,
        random: @escaping @Sendable (Int) -> [UInt8]
    ) {
        let threads = Self.threads(wanted: threads, processors: processorCount)
        let pool = WorkerPool(threads: threads, niceness: Self.niceness)
        self.pool = pool
        // What was let in while the pool was stopped runs where it is.
        turns = TurnTaking { job in if !pool.submit(job) { job() } }
        room = Mutex(WaitingRoom(places: waitingMax))
        self.cost = cost
        self.pepper = Pepper(id: 1, secret: pepper)
        self.random = random
        let salt = random(PasswordHash.saltCount)
        let tag = random(PasswordHash.tagCount)
        decoy = Self.decoy(cost: cost, salt: salt, tag: tag)
    }

    /// One processor is left for the rest of the server, if there are two.
    package static func threads(wanted: Int, processors: Int) -> Int {
        max(1, min(wanted, processors - 1))
    }

    /// The text to store for a password.
    /// - Parameter site: where it comes from.
    package func hash(_ password: String, from site: String) async throws -> String {
        let salt = random(PasswordHash.saltCount)
        let made = try await run(for: site) { [cost, pepper] in
            PasswordHash.hash(Array(password.utf8), salt: salt, cost: cost, pepper: pepper)
        }
        guard let made else { throw Failed() }
        return made
    }

    /// Says whether the password is right. `stored` is nil where there is no account to check it
    /// against: takes as long, and is always wrong.
    package func check(
        _ password: String,
        against stored: String?,
        from site: String
    ) async throws -> Verdict {
        let text = stored ?? decoy
        let verdict = try await run(for: site) { [cost, pepper] in
            PasswordHash.verify(
                Array(password.utf8),
                against: text,
                cost: cost,
                peppers: [pepper]
            )
        }
        switch verdict {
        case .right(let isStale): return stored == nil ? .wrong : .right(isStale: isStale)
        case .wrong, .unreadable: return .wrong
        case .failed: throw Failed()
        }
    }

    package func stop() {
        room.withLock { $0.close() }
        pool.stop()
    }

    private func run<Value: Sendable>(
        for site: String,
        _ body: @escaping @Sendable () -> Value
    ) async throws -> Value {
        guard room.withLock({ $0.enter(site) }) else { throw Overloaded() }
        defer { room.withLock { $0.leave(site) } }
        return await withCheckedContinuation { continuation in
            turns.submit(for: ByteString(site)) { continuation.resume(returning: body()) }
        }
    }

    /// A hash nobody has the password of: no need to compute one.
    private static func decoy(cost: PasswordCost, salt: [UInt8], tag: [UInt8]) -> String {
        "$argon2id$v=19$m=\(cost.memoryKiB),t=\(cost.passes),p=\(cost.lanes)"
            + "$\(Base64.encode(salt))$\(Base64.encode(tag))"
    }
}
