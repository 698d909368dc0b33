import Encryption
package import HTTPService
package import Homeserver
import Identity
package import MatrixModel
package import Partitions
import Platform
package import Primitives
import Queries

/// Submits commands to partitions, with retries and deadlines.
extension Gateway {
    /// Submits an action to a partition under a new command ID, and returns the result once it is
    /// committed.
    package func perform(
        _ action: Command.Action,
        in partition: PartitionID
    ) async throws(MatrixError) -> CommandResult {
        try await perform(
            Command(
                id: node.mintCommandID(),
                resultLifetime: Command.generatedIDLifetime,
                action: action
            ),
            in: partition
        )
    }

    /// Submits a command and retries it under the same ID. A command that was already committed
    /// returns its original result.
    package func perform(
        _ command: Command,
        in partition: PartitionID
    ) async throws(MatrixError) -> CommandResult {
        try command.action.checkSize()
        if let user = command.action.newOrdinaryAccount { try await checkNotReserved(user) }
        let command = try await audited(command, in: partition)
        let confined = command.action.isConfinedToPartition ? partition : nil
        return try await submitWithRetries(confinedTo: confined) { [node] in
            node.submit(command, partition, $0)
        }
    }

    package typealias Submission = @Sendable (@escaping @Sendable (CommandOutcome) -> Void) -> Void
    typealias Completion = @Sendable (Result<CommandResult, MatrixError>) -> Void

    /// Submits an idempotent operation until it has a result or the deadline passes.
    ///
    /// - Parameter partition: The operation's partition, if the operation changes no other. The
    ///   caller's next local reads of other partitions then need no read barrier.
    package func submitWithRetries(
        confinedTo partition: PartitionID? = nil,
        _ operation: @escaping Submission
    ) async throws(MatrixError) -> CommandResult {
        let request = RunningRequest.current.get()
        try await request?.beginEffect()
        let user = request?.call.authenticated?.session.userID
        let submit = recording(operation, by: user, confinedTo: partition)
        let result = await withCheckedContinuation { continuation in
            submit { [self] outcome in
                proceed(after: outcome, retry, submit) { continuation.resume(returning: $0) }
            }
        }
        return try result.get()
    }

    /// Returns a submission that also records the completed write for the user's local reads.
    private func recording(
        _ submit: @escaping Submission,
        by user: UserID?,
        confinedTo partition: PartitionID?
    ) -> Submission {
        guard let user else { return submit }
        return { [reading] done in
            submit { outcome in
                if case .completed(_, let index) = outcome {
                    reading.recordWrite(
                        by: user,
                        confinedTo: partition.map { LocalReadPolicy.Position($0, index) }
                    )
                }
                done(outcome)
            }
        }
    }

    /// Submits a command on the fast path for frequent commands, which runs from the event loop to
    /// the Raft scheduler and back without creating a task.
    package func submit(
        _ command: Command,
        to partition: PartitionID,
        _ call: Call,
        _ responder: Responder,
        _ reply: @escaping @Sendable (CommandResult) -> Reply
    ) {
        do throws(MatrixError) {
            try command.action.checkSize()
            try call.countBytes(of: command.action)
        } catch {
            responder.respond(response(to: error))
            return
        }
        let user = call.user
        node.submitInline(command, partition) { [self] outcome in
            if case .completed(let commandResult, let index) = outcome {
                reading.recordWrite(command.action, by: user, in: partition, at: index)
                responder.respond(HTTPResponse(json: reply(commandResult).body))
                return
            }
            let again = recording(
                { [node] in node.submit(command, partition, $0) },
                by: user,
                confinedTo: command.action.isConfinedToPartition ? partition : nil
            )
            proceed(after: outcome, retry, again) { [self] result in
                switch result {
                case .success(let commandResult):
                    responder.respond(HTTPResponse(json: reply(commandResult).body))
                case .failure(let error): responder.respond(response(to: error))
                }
            }
        }
    }

    private var retry: CommandRetry {
        CommandRetry(timeoutMilliseconds: settings.deadlineMilliseconds)
    }

    /// Completes with the outcome, or submits again after the retry delay.
    private func proceed(
        after outcome: CommandOutcome,
        _ retry: CommandRetry,
        _ submit: @escaping Submission,
        _ done: @escaping Completion
    ) {
        var retry = retry
        switch retry.step(after: outcome, now: .now) {
        case .result(let commandResult): done(.success(commandResult))
        case .reject(let error): done(.failure(error.asRejection))
        case .giveUp(let reason):
            let message = "The server is temporarily unavailable (\(reason)). Try again later."
            done(.failure(.unavailable(reason.isEmpty ? "" : message)))
        case .sendAgain(let pause):
            timers.schedule(afterMilliseconds: pause) { [self, retry] in
                submit { [self] in proceed(after: $0, retry, submit, done) }
            } ifStopped: {
                done(.failure(.unavailable("The server is stopping. Try again later.")))
            }
        }
    }
}

extension Gateway {
    /// Runs a read-modify-write operation with optimistic concurrency. If another device changed
    /// the data first, on any node, the operation restarts.
    package func retryingOnConflict(_ edit: () async throws -> Void) async throws {
        // Each conflict means that another edit succeeded, so the limit is reached only if clients
        // misbehave.
        for _ in 1..<editsMax {
            do {
                return try await edit()
            } catch let error as MatrixError where error == .changedMeanwhile {
                continue
            }
        }
        try await edit()
    }
}

extension Call {
    /// Charges the bytes that a command adds to the log against the user's daily limit.
    fileprivate func countBytes(of action: Command.Action) throws(MatrixError) {
        guard !isExemptFromLimits else { return }
        try gateway.limit(
            .bytesPerDay,
            action.principal(of: user),
            cost: Double(action.bytesRecorded)
        )
    }

    /// Returns the bytes that an action adds to the log. A change to the authentication factors
    /// rewrites all of them, however many the user has.
    private func bytesRecorded(
        by action: Command.Action,
        of user: UserID
    ) async throws(MatrixError) -> Int {
        guard case .changeFactors = action else { return action.bytesRecorded }
        do throws(any Error) {
            let factors = try await gateway.account(user)?.factors()
            return action.bytesRecorded + (factors?.withVersion().count ?? 0)
        } catch {
            throw gateway.matrixError(of: error, request.template)
        }
    }

    /// Submits an action to a partition, charges it to the caller's daily byte limit, and returns
    /// the result.
    @discardableResult
    package func perform(
        _ action: Command.Action,
        in partition: PartitionID
    ) async throws(MatrixError) -> CommandResult {
        if authenticated != nil { try countBytes(of: action) }
        return try await gateway.perform(action, in: partition)
    }

    /// Performs a command whose ID comes from the client, so that a repeated request returns the
    /// same result.
    package func perform(
        _ command: Command,
        in partition: PartitionID
    ) async throws(MatrixError) -> CommandResult {
        try countBytes(of: command.action)
        return try await gateway.perform(command, in: partition)
    }

    /// Performs a command that creates a credential, unless the caller's session is revoked first.
    ///
    /// A request can be authenticated just before a revocation and reach the leader just after it.
    /// Binding the command to the current `passwordVersion` makes the leader reject it in that case.
    package func performUnlessRevoked(_ action: Command.Action) async throws {
        let account = try await ownAccount()
        guard try account.device(session.deviceID) != nil else { throw MatrixError.unknownToken() }
        try await perform(action, confirmedBy: account)
    }

    /// Performs an action for which the user confirmed their password. The leader rejects the
    /// action if the password has changed since.
    ///
    /// - Parameter id: The command ID, which is the same for each repetition within one interactive
    ///   session.
    @discardableResult
    package func perform(
        _ action: Command.Action,
        confirmedBy proof: some AccountProof,
        as id: CommandID? = nil
    ) async throws(MatrixError) -> CommandResult {
        let confirmed = Confirmed(
            userID: proof.userID,
            passwordVersion: proof.passwordVersion,
            action: action
        )
        let partition = partition(of: proof.userID)
        let bytes = try await bytesRecorded(by: action, of: proof.userID)
        try gateway.limit(.bytesPerDay, action.principal(of: proof.userID), cost: Double(bytes))
        guard let id else { return try await gateway.perform(.confirmed(confirmed), in: partition) }
        return try await gateway.perform(
            Command(
                id: id,
                resultLifetime: InteractiveSessions.lifetime,
                action: .confirmed(confirmed)
            ),
            in: partition
        )
    }
}

/// Evidence that a caller controls an account. It is valid as long as the account's password
/// version is unchanged.
package protocol AccountProof {
    var userID: UserID { get }
    var passwordVersion: UInt64 { get }
}

extension AccountView: AccountProof {}
extension AuthenticatedUser: AccountProof {}

extension CommandID {
    /// Derives a command ID from a hash of `bytes`.
    package init(of bytes: [UInt8]) {
        self = Digest(of: bytes).withUnsafeBytes {
            CommandID(
                high: UInt64(bigEndian: $0.loadUnaligned(fromByteOffset: 0, as: UInt64.self)),
                low: UInt64(bigEndian: $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
            )
        }
    }
}

/// The number of attempts of one edit before the conflict is returned to the client.
private let editsMax = 50

extension Command.Action {
    /// Returns the principal whose daily byte limit is charged. Logins and revocations have a
    /// separate limit, so that the owner can log in, log an intruder out and change the password
    /// however much the intruder has written.
    fileprivate func principal(of user: UserID) -> ByteString {
        switch self {
        case .changeFactors(let change) where change.device != nil: "app passwords of \(user)"
        case .addDevice, .changePassword, .revokeCredentials, .changeFactors, .removeDevices,
            .deactivateAccount, .spendOnce:
            "access of \(user)"
        default: ByteString(user)
        }
    }

    /// Rejects content that is too large for an event before it reaches a partition. The leader
    /// checks the complete event, including the fields that it adds.
    fileprivate func checkSize() throws(MatrixError) {
        guard largestContent <= PDU.bytesMax else {
            throw .tooLarge("An event must not be larger than \(PDU.bytesMax) bytes")
        }
    }
}

extension MatrixError {
    /// The error with status 500 changed to 503. A rejection that the client did not cause, such as
    /// a missing key, can be retried.
    var asRejection: MatrixError {
        status == 500 ? MatrixError(code, message, status: 503, fields: fields) : self
    }
}

extension CommandResult {
    /// `{"event_id": …}`
    package var eventReply: Reply {
        guard case .event(let id) = self else { return .empty }
        return Reply { $0.member("event_id", id) }
    }

    /// `{"room_id": …}`
    package var roomReply: Reply {
        guard case .room(let id) = self else { return .empty }
        return Reply { $0.member("room_id", id) }
    }
}
