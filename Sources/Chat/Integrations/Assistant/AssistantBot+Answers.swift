import AuditLog
import GatewayCore
import Homeserver
import MatrixModel
import MatrixRules
import Platform
import Primitives
import Projections
import Queries

/// Answers questions.
extension AssistantBot {
    /// The number of model calls for one question that may run tools. One more call must answer.
    private static let toolRoundsMax = 4

    /// Sends the one reply to a question, unless it was sent at an earlier delivery.
    ///
    /// - Returns: Whether the model has answered.
    func reply(to question: Question) async throws -> Bool {
        let (roomID, id) = (question.roomID, commandID("reply", question.eventID))
        guard try await needsReply(question, id) else { return false }
        if isOverloaded {
            var notice = Self.notice("Too many questions are waiting. Ask again later.")
            notice["m.relates_to"] = question.replyRelation
            try await Bots(gateway).send(notice, to: roomID, as: integration, id: id)
            return false
        }
        let timeout = UInt64(settings.timeoutSeconds) * 1_000
        let typingEnd = WallTime.now.adding(milliseconds: timeout)
        try gateway.reading.setTyping(userID, in: roomID, until: typingEnd)
        defer { try? gateway.reading.setTyping(userID, in: roomID, until: nil) }
        var content: JSONValue
        var outcome = Result<Bool, DeliveryFailure>.success(false)
        do {
            try await charge(question)
            content = try await answer(to: question, timeoutMilliseconds: timeout)
            outcome = .success(true)
        } catch let failure as ModelFailure {
            gateway.reportError(failure, "assistant")
            content = Self.notice(failure.notice)
            outcome = .failure(DeliveryFailure(.reported, reason: failure.description))
        } catch let error as MatrixError where error.code == .userLimitExceeded {
            content = Self.notice(
                "You have reached your daily limit of \(settings.dailyRequests) questions. It "
                    + "resets at 00:00 UTC."
            )
        }
        try await requireServed(question.asker)
        content["m.relates_to"] = question.replyRelation
        let replyID = try await Bots(gateway).send(content, to: roomID, as: integration, id: id)
        // A concurrent redaction may have been handled before the reply existed.
        if try await quotesRedactedMessage(content, in: roomID) {
            try await redact(replyID, in: roomID)
        }
        return try outcome.get()
    }

    private func needsReply(_ question: Question, _ id: CommandID) async throws -> Bool {
        let view = try await gateway.reading.latest([question.roomID])
        guard try !view.hasResult(to: id, in: question.roomID),
            let room = try view.room(question.roomID),
            try room.membership(of: userID) == .join,
            try room.membership(of: question.asker) == .join,
            try room.power()?.permits(userID, sending: "m.room.message", isState: false) == true,
            try !room.isEncrypted()
        else { return false }
        return try await servedAccount(question.asker) != nil
    }

    private func charge(_ question: Question) async throws {
        let charge = ChargeQuestion(
            userID: question.asker,
            assistant: integration.id,
            dailyLimit: UInt64(settings.dailyRequests)
        )
        let command = Command(
            id: commandID("charge", question.eventID),
            resultLifetime: Command.clientLifetime,
            action: .chargeQuestion(charge)
        )
        _ = try await gateway.perform(command, in: gateway.node.partition(of: question.asker))
    }

    /// Throws if the asker has been restricted since the question.
    private func requireServed(_ asker: UserID) async throws {
        guard try await servedAccount(asker) != nil else {
            throw MatrixError.forbidden("The user who asked is locked, suspended or deactivated")
        }
    }

    /// Returns the earlier messages that every reader of the answer may see, including the bot.
    private func history(before question: Question) async throws -> [TextMessage] {
        let view = try await gateway.reading.latest([question.roomID])
        let earlier = try view.conversation(
            in: question.roomID,
            thread: question.threadRoot,
            before: question.position,
            limit: Prompt.historyMessagesMax,
            by: question.requester
        )
        return try view.visibleToAllReaders(earlier, in: question.roomID)
    }

    /// Returns whether every reader of the answer may see the question and its history. Throws if
    /// the question has been redacted.
    private func mayQuote(_ question: Question, _ history: [TextMessage]) async throws -> Bool {
        let view = try await gateway.reading.latest([question.roomID])
        let latest = try view.conversation(
            in: question.roomID,
            thread: nil,
            before: question.position.next,
            limit: 1,
            by: question.requester
        )
        guard latest.first?.eventID == question.eventID else {
            throw MatrixError.notFound("The question no longer exists")
        }
        let quoted = latest + history
        return try view.visibleToAllReaders(quoted, in: question.roomID).count == quoted.count
    }

    /// Asks the model, and returns the content of the reply. It holds no `ReadView` while it waits,
    /// because a view keeps deleted rows on disk.
    private func answer(
        to question: Question,
        timeoutMilliseconds: UInt64
    ) async throws -> JSONValue {
        var prompt = Prompt(
            question,
            history: try await history(before: question),
            bot: userID,
            instructions: settings.instructions
        )
        let deadline = MonotonicTime.now.adding(milliseconds: timeoutMilliseconds)
        let text = try await complete(&prompt, for: question, by: deadline)
        guard try await mayQuote(question, prompt.history) else {
            return Self.notice(
                "The members or the history visibility of this room changed while I was answering. "
                    + "Ask again."
            )
        }
        let (body, html) = prompt.filter.apply(to: text)
        guard !CombiningMarks.exceedLimit(in: Array(body.utf8)[...]) else {
            throw ModelFailure.unavailable(reason: "its answer has too many combining marks")
        }
        var content = Self.notice(body, html: html)
        content[Self.sourcesKey] = sources(of: text, question, prompt.history)
        guard try await !quotesRedactedMessage(content, in: question.roomID) else {
            return Self.notice("A message was deleted while I was answering. Ask again.")
        }
        return content
    }

    /// Calls the model until it returns a text. Only a private room has tools.
    private func complete(
        _ prompt: inout Prompt,
        for question: Question,
        by deadline: MonotonicTime
    ) async throws -> String {
        let tools = ReadTools(gateway: gateway, requester: question.requester)
        var toolRoundsLeft = question.isInPrivateRoom ? Self.toolRoundsMax : 0
        while true {
            let hasTools = toolRoundsLeft > 0
            let completion = try await callModel(prompt, hasTools, for: question, by: deadline)
            guard hasTools, !completion.toolCalls.isEmpty else {
                guard completion.text.contains(where: { !$0.isWhitespace }) else {
                    throw ModelFailure.unavailable(reason: "it returned no text")
                }
                return completion.text
            }
            toolRoundsLeft -= 1
            try await requireServed(question.asker)
            let read = auditEvent("assistant.tool-call", .done)
            for _ in completion.toolCalls { gateway.count(read, of: question.asker, from: nil) }
            try await prompt.addResults(of: completion, using: tools)
        }
    }

    private func auditEvent(_ action: String, _ outcome: AuditEvent.Outcome) -> AuditEvent {
        AuditEvent(action, outcome, details: [AuditDetail("integration", integration.row.name)])
    }

    /// Calls the model once, and counts the call in the audit log.
    private func callModel(
        _ prompt: Prompt,
        _ hasTools: Bool,
        for question: Question,
        by deadline: MonotonicTime
    ) async throws -> ChatCompletion {
        try await requireActive()
        let remaining = deadline.milliseconds(since: .now)
        guard remaining > 0 else { throw ModelFailure.timedOut }
        var event = auditEvent("assistant.model-call", .failed)
        defer { gateway.count(event, of: question.asker, from: nil) }
        let completion = try await ChatCompletion.request(
            prompt.messages,
            tools: hasTools ? .some(ReadTools.definitions) : .none,
            timeoutMilliseconds: Int(remaining),
            settings,
            client
        )
        event.outcome = .done
        return completion
    }
}
