import Encryption
package import HTTPService
package import Homeserver
import Identity
package import MatrixModel
package import Partitions
import Platform
package import Primitives
import Reading

extension Gateway {
    /// Has a partition decide and record something under a new command ID.
    package func perform(
        _ action: Command.Action,
        in partition: PartitionID
    ) async throws(MatrixError) -> CommandAnswer {
        try await perform(
            Command(
                id: node.mintCommandID(),
                answerLifetime: Command.mintedLifetime,
                action: action
            ),
            in: partition
        )
    }

    /// Repeats a command under its ID: one that did happen gives the same answer again
    /// (architecture 2.2).
    package func perform(
        _ command: Command,
        in partition: PartitionID
    ) async throws(MatrixError) -> CommandAnswer {
        try command.action.checkSize()
        let command = try await audited(command, in: partition)
        return try await untilAnswered { [node] in node.submit(command, partition, $0) }
    }

    package typealias Submission = @Sendable (@escaping @Sendable (CommandOutcome) -> Void) -> Void
    typealias Answered = @Sendable (Result<CommandAnswer, MatrixError>) -> Void

    /// Submits what is harmless to repeat until it is answered, or given up.
    package func untilAnswered(
        _ submit: @escaping Submission
    ) async throws(MatrixError) -> CommandAnswer {
        let result = await withCheckedContinuation { continuation in
            submit { [self] outcome in
                proceed(after: outcome, retry, submit) { continuation.resume(returning: $0) }
            }
        }
        return try result.get()
    }

    /// The path of commands that make up the load: from the event loop to the host and back,
    /// without a task.
    package func submit(
        _ command: Command,
        to partition: PartitionID,
        _ call: Call,
        _ responder: Responder,
        _ reply: @escaping @Sendable (CommandAnswer) -> Reply
    ) {
        do throws(MatrixError) {
            try command.action.checkSize()
            try call.countBytes(of: command.action)
        } catch {
            responder.respond(response(to: error))
            return
        }
        node.bring(command, partition) { [self] outcome in
            if case .answered(let answer, _) = outcome {
                responder.respond(HTTPResponse(json: reply(answer).body))
                return
            }
            let again: Submission = { [node] in node.submit(command, partition, $0) }
            proceed(after: outcome, retry, again) { [self] result in
                switch result {
                case .success(let answer):
                    responder.respond(HTTPResponse(json: reply(answer).body))
                case .failure(let error): responder.respond(response(to: error))
                }
            }
        }
    }

    private var retry: CommandRetry {
        CommandRetry(patienceMilliseconds: settings.deadlineMilliseconds)
    }

    /// Answers, or submits once more when the pause is over.
    private func proceed(
        after outcome: CommandOutcome,
        _ retry: CommandRetry,
        _ submit: @escaping Submission,
        _ done: @escaping Answered
    ) {
        var retry = retry
        switch retry.step(after: outcome, now: .now) {
        case .answer(let answer): done(.success(answer))
        case .reject(let error): done(.failure(error.asRejection))
        case .giveUp(let why):
            let message = "The server is temporarily unavailable (\(why)). Try again later."
            done(.failure(.unavailable(why.isEmpty ? "" : message)))
        case .sendAgain(let pause):
            alarms.schedule(afterMilliseconds: pause) { [self, retry] in
                submit { [self] in proceed(after: $0, retry, submit, done) }
            }
        }
    }
}

extension Gateway {
    /// Runs an edit that reads something, changes it and writes it back in the place of what it read.
    /// Another device, at whichever node, may have been faster: then the edit begins anew.
    package func replacing(_ edit: () async throws -> Void) async throws {
        // Each time somebody else's edit went through, so this ends by itself but for clients gone mad.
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
    /// Counts what a command will have recorded against what one user may in a day.
    fileprivate func countBytes(of action: Command.Action) throws(MatrixError) {
        try gateway.limit(
            .bytesPerDay,
            action.principal(of: user),
            cost: Double(action.bytesRecorded)
        )
    }

    /// A change of factors writes all of them anew, however many somebody has heaped up.
    private func bytesRecorded(
        by action: Command.Action,
        of user: UserID
    ) async throws(MatrixError) -> Int {
        guard case .changeFactors = action else { return action.bytesRecorded }
        do throws(any Error) {
            let factors = try await gateway.account(user)?.factors()
            return action.bytesRecorded + (factors?.withVersion().count ?? 0)
        } catch {
            throw gateway.explanation(of: error, request.template)
        }
    }

    /// Has a partition decide and record something, and returns its answer.
    @discardableResult
    package func perform(
        _ action: Command.Action,
        in partition: PartitionID
    ) async throws(MatrixError) -> CommandAnswer {
        if authenticated != nil { try countBytes(of: action) }
        return try await gateway.perform(action, in: partition)
    }

    /// The same under an ID of the client's: whoever repeats it gets the same answer.
    package func perform(
        _ command: Command,
        in partition: PartitionID
    ) async throws(MatrixError) -> CommandAnswer {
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

    /// The same where somebody was asked for their password: it is void once they have another one.
    /// - Parameter id: The same for each repetition within one interactive session.
    @discardableResult
    package func perform(
        _ action: Command.Action,
        confirmedBy person: some Proof,
        as id: CommandID? = nil
    ) async throws(MatrixError) -> CommandAnswer {
        let confirmed = Confirmed(
            userID: person.userID,
            passwordVersion: person.passwordVersion,
            action: action
        )
        let partition = partition(of: person.userID)
        let bytes = try await bytesRecorded(by: action, of: person.userID)
        try gateway.limit(.bytesPerDay, action.principal(of: person.userID), cost: Double(bytes))
        guard let id else { return try await gateway.perform(.confirmed(confirmed), in: partition) }
        return try await gateway.perform(
            Command(
                id: id,
                answerLifetime: InteractiveSessions.lifetime,
                action: .confirmed(confirmed)
            ),
            in: partition
        )
    }
}

/// That an account is somebody's, as long as it has this password.
package protocol Proof {
    var userID: UserID { get }
    var passwordVersion: UInt64 { get }
}

extension AccountView: Proof {}
extension ProvenPerson: Proof {}

extension CommandID {
    /// The same for the same bytes, and for no others.
    package init(of bytes: [UInt8]) {
        self = Digest(of: bytes).withUnsafeBytes {
            CommandID(
                high: UInt64(bigEndian: $0.loadUnaligned(fromByteOffset: 0, as: UInt64.self)),
                low: UInt64(bigEndian: $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
            )
        }
    }
}

/// Attempts of one edit, after which its client is told.
private let editsMax = 50

extension Command.Action {
    /// Whose bytes they are. What lets people in and puts others out has a count of its own: however much a thief
    /// writes, the owner can log in, log them out and change the password.
    fileprivate func principal(of user: UserID) -> ByteString {
        switch self {
        case .changeFactors(let change) where change.device != nil: "app passwords of \(user)"
        case .addDevice, .changePassword, .revokeCredentials, .changeFactors, .removeDevices,
            .deactivateAccount:
            "access of \(user)"
        default: ByteString(user)
        }
    }

    /// No content that is too large for an event goes as far as a partition. The leader checks the
    /// whole event, with what it adds.
    fileprivate func checkSize() throws(MatrixError) {
        guard largestContent <= PDU.bytesMax else {
            throw .tooLarge("An event must not be larger than \(PDU.bytesMax) bytes")
        }
    }
}

extension MatrixError {
    /// A decision that no client caused (it found no key, say) asks to try again.
    var asRejection: MatrixError {
        status == 500 ? MatrixError(code, message, status: 503, fields: fields) : self
    }
}

extension CommandAnswer {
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
