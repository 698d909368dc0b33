package import Encryption
import MatrixModel
import Primitives
import Synchronization
import Platform
import UnicodeText

/// A service that hashes and verifies passwords on a few dedicated threads with a bounded queue.
///
/// Each hash takes tens of milliseconds and megabytes of memory, so unlimited concurrency would
/// make a denial-of-service attack cheap. Requests are scheduled fairly by source, and run at a
/// lower priority than the work for users who are already logged in.
package final class PasswordHasher: Sendable {
    /// The queue is full. The caller should retry later.
    package struct Overloaded: Error {}
    /// libargon2 could not allocate memory.
    package struct Failed: Error {}

    /// The result of verifying a password.
    package enum VerificationResult: Sendable, Equatable {
        case incorrect
        /// The password is correct. `isStale` is true if the stored hash does not use the current
        /// parameters.
        case correct(isStale: Bool)
    }

    private let pool: WorkerPool
    private let fairQueue: FairQueue
    private let limiter: Mutex<AdmissionLimiter>
    private let cost: PasswordCost
    private let pepper: SecretKey
    private let keyGeneration: @Sendable () -> UInt32
    /// A dummy hash that is verified when an account does not exist, so that the response time does
    /// not reveal which accounts exist.
    private let decoy: String
    private let random: @Sendable (Int) -> [UInt8]

    private static let niceness: Int32 = 10

    /// Creates the hasher and its thread pool.
    ///
    /// - Parameter threads: The number of concurrent hashes. It is reduced if no processor would
    ///   remain for other work.
    /// - Parameter waitingMax: The maximum number of queued and running requests. Further requests
    ///   are rejected.
    /// - Parameter keyGeneration: Returns the newest server key generation, which each hash records.
    /// - Parameter random: Returns fresh random bytes.
    package init(
        threads: Int = 2,
        waitingMax: Int = 64,
        cost: PasswordCost = .user,
        pepper: SecretKey,
        keyGeneration: @escaping @Sendable () -> UInt32,
        random: @escaping @Sendable (Int) -> [UInt8]
    ) {
        let threads = Self.threads(wanted: threads, processors: ProcessResources.cores)
        let pool = WorkerPool(name: "password", threads: threads, niceness: Self.niceness)
        self.pool = pool
        // A job that was admitted while the pool was stopping runs on the current thread.
        fairQueue = FairQueue { job in if !pool.submit(job) { job() } }
        limiter = Mutex(AdmissionLimiter(capacity: waitingMax))
        self.cost = cost
        self.pepper = pepper
        self.keyGeneration = keyGeneration
        self.random = random
        let salt = random(PasswordHash.saltCount)
        let tag = random(PasswordHash.tagCount)
        decoy = Self.decoy(cost: cost, salt: salt, tag: tag)
    }

    /// Returns the number of threads to use, leaving one processor for the rest of the server if
    /// there are at least two.
    package static func threads(wanted: Int, processors: Int) -> Int {
        max(1, min(wanted, processors - 1))
    }

    /// Returns the server key generation that was the newest when a hash was computed.
    package static func keyGeneration(of hash: String) -> UInt32 {
        max(1, PasswordHash.pepperID(of: hash) ?? 1) - 1
    }

    /// Returns the encoded hash to store for a password.
    ///
    /// - Parameter source: The origin of the request, used for fair scheduling.
    package func hash(_ password: String, from source: String) async throws -> String {
        let salt = random(PasswordHash.saltCount)
        let pepper = Pepper(id: keyGeneration() + 1, secret: self.pepper)
        let encoded = try await run(for: source) { [cost, pepper] in
            PasswordHash.hash(Self.bytes(of: password), salt: salt, cost: cost, pepper: pepper)
        }
        guard let encoded else { throw Failed() }
        return encoded
    }

    /// Verifies a password against a stored hash. Pass nil for `stored` if the account does not
    /// exist: the check takes the same time and always returns `.incorrect`.
    package func check(
        _ password: String,
        against stored: String?,
        from source: String
    ) async throws -> VerificationResult {
        if let imported = stored.flatMap(BcryptHash.init(stored:)) {
            let isCorrect = try await run(for: source) {
                imported.matches(Self.bytes(of: password))
            }
            return isCorrect ? .correct(isStale: true) : .incorrect
        }
        let text = stored ?? decoy
        let pepper = Pepper(id: Self.keyGeneration(of: text) + 1, secret: self.pepper)
        let result = try await run(for: source) { [cost, pepper] in
            PasswordHash.verify(
                Self.bytes(of: password),
                against: text,
                cost: cost,
                peppers: [pepper]
            )
        }
        switch result {
        case .correct(let isStale): return stored == nil ? .incorrect : .correct(isStale: isStale)
        case .incorrect, .unreadable: return .incorrect
        case .failed: throw Failed()
        }
    }

    /// Completes a failed check to one Argon2id hash and one bcrypt hash of `bcryptCost`, so that
    /// the response time does not reveal which accounts have an imported password.
    ///
    /// - Parameter stored: The hash that `check` has received.
    package func padFailure(
        against stored: String?,
        to bcryptCost: UInt8,
        from source: String
    ) async throws {
        let spent = stored.flatMap(BcryptHash.init(stored:))?.cost
        // Each cost doubles the work, so the costs from `spent` add up to the difference.
        let costs = spent.map { Array(min($0, bcryptCost)..<bcryptCost) } ?? [bcryptCost]
        try await run(for: source) { [decoy] in
            if spent != nil { _ = PasswordHash.verify([], against: decoy) }
            for cost in costs { _ = BcryptHash.decoy(cost: cost)?.matches([]) }
        }
    }

    package func stop() {
        limiter.withLock { $0.close() }
        pool.stop()
    }

    /// Returns the bytes to hash. Keyboards and operating systems encode the same password in
    /// different ways, so it is normalised with NFKC (NIST SP 800-63B).
    private static func bytes(of password: String) -> [UInt8] {
        Array(Normalization.nfkc(password).utf8)
    }

    private func run<Value: Sendable>(
        for source: String,
        _ body: @escaping @Sendable () -> Value
    ) async throws -> Value {
        guard limiter.withLock({ $0.enter(source) }) else { throw Overloaded() }
        defer { limiter.withLock { $0.leave(source) } }
        let trace = RequestTrace.beginSpan(.password)
        defer { trace?.endSpan() }
        return await withCheckedContinuation { continuation in
            fairQueue.submit(for: ByteString(source)) { continuation.resume(returning: body()) }
        }
    }

    /// Builds a hash string from random bytes. No password is meant to match it, so no hash needs
    /// to be computed.
    private static func decoy(cost: PasswordCost, salt: [UInt8], tag: [UInt8]) -> String {
        "$argon2id$v=19$m=\(cost.memoryKiB),t=\(cost.passes),p=\(cost.lanes)"
            + "$\(Base64.encode(salt))$\(Base64.encode(tag))"
    }
}
