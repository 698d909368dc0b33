import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries

/// Redacts an answer when its question, or a message that it quotes, is redacted.
extension AssistantBot {
    /// The key under which an answer lists the IDs of its question and of the messages it quotes.
    static let sourcesKey = "io.warbler.sources"

    /// Returns the value of `sourcesKey` for an answer.
    func sources(of answer: String, _ question: Question, _ history: [TextMessage]) -> JSONValue {
        let matcher = QuotationMatcher(answer)
        // The answers of one model share many words, and one redaction must not remove them all.
        let quoted = history.filter {
            matcher.quotes($0.body, countsLongWords: $0.sender != userID)
        }
        let ids = [question.eventID] + quoted.map(\.eventID) + quoted.compactMap(\.editID)
        return .array(ids.map { .string($0.raw) })
    }

    func quotesRedactedMessage(_ content: JSONValue, in roomID: RoomID) async throws -> Bool {
        guard let sources = content[Self.sourcesKey]?.elements else { return false }
        let ids = sources.compactMap(\.string).compactMap { EventID($0) }
        return try await gateway.reading.isAnyRedacted(ids, in: roomID)
    }

    func redactAnswers(quoting source: EventID, in roomID: RoomID) async throws {
        let answers = try await gateway.reading.messages(
            of: userID,
            listing: source,
            under: Self.sourcesKey,
            in: roomID
        )
        for answer in answers { try await redact(answer, in: roomID) }
    }

    func redact(_ answer: EventID, in roomID: RoomID) async throws {
        guard let keyID = try await gateway.account(userID)?.keyID else { return }
        let content: JSONValue = ["redacts": .string(answer.raw)]
        let draft = EventIntent(
            type: "m.room.redaction",
            content: content.serialized(),
            redacts: answer
        )
        let command = Command(
            id: commandID("redaction", answer),
            resultLifetime: Command.clientLifetime,
            action: .sendEvent(
                SendEvent(roomID: roomID, sender: userID, senderKeyID: keyID, draft: draft)
            )
        )
        _ = try await gateway.perform(command, in: gateway.node.map.partition(of: roomID))
    }
}
