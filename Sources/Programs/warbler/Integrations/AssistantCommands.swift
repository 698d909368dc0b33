import AdminProtocol
import ArgumentParser
import Configuration

/// The settings that both `assistant add` and `assistant set` accept.
struct AssistantOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A file that contains the API key. Other users must not be able to read it.",
            valueName: "file"
        )
    ) var keyFile: String?
    @Option(
        help: ArgumentHelp(
            "A file with instructions for the model, of at most 8,000 bytes. Users can get the "
                + "model to repeat them.",
            valueName: "file"
        )
    ) var instructionsFile: String?
    @Option(
        help: ArgumentHelp(
            "The number of questions per user and day. A new assistant allows 100.",
            valueName: "count"
        )
    ) var dailyRequests: Int64?
    @Option(
        help: ArgumentHelp(
            "The time that the model has for one question, up to 300. A new assistant allows 30.",
            valueName: "seconds"
        )
    ) var timeout: Int64?

    func request(for name: String, model: String?) throws -> AssistantRequest {
        var request = AssistantRequest(name: name)
        request.model = model
        do {
            if let keyFile { request.key = try Secret(file: keyFile).revealed }
        } catch {
            throw Outcome.fail("Cannot use --key-file: \(error.message)", Outcome.usage)
        }
        request.instructions = try instructionsFile.map { try textOfFile($0, byteLimit: 10_000) }
        (request.dailyRequests, request.timeoutSeconds) = (dailyRequests, timeout)
        return request
    }
}

struct AssistantAdd: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Add an assistant and create its bot account.",
        discussion: """
            Users invite the assistant to a room and mention it, or start a direct chat with it. \
            Their questions and the messages that the assistant reads are sent to the URL. The \
            assistant cannot read end-to-end encrypted rooms.

            After `warbler login`, the command needs two-person approval, because the model can \
            read the private rooms of a user who asks it.
            """
    )

    @Argument(help: "The name of the assistant, which is also its user name.") var name: String
    @Option(help: "The base URL of an OpenAI-compatible API, such as http://127.0.0.1:8080.")
    var url: String
    @Option(help: "The name of the model in that API.") var model: String
    @OptionGroup var options: AssistantOptions
    @OptionGroup var node: NodeOptions

    func run() throws {
        var request = try options.request(for: name, model: model)
        request.url = url
        node.show(try node.call(\.assistantAdd, request))
    }
}

struct AssistantSet: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Change the settings of an assistant, and print them.",
        discussion: """
            An empty file removes the key or the instructions. The URL cannot be changed, because \
            a new URL would receive the stored key and the messages of rooms that already invited \
            the assistant. Add another assistant instead.

            After `warbler login`, a change of the model, the key or the instructions needs \
            two-person approval.
            """
    )

    @Argument(help: "The name of the assistant.") var name: String
    @Option(help: "The name of the model.") var model: String?
    @OptionGroup var options: AssistantOptions
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(try node.call(\.assistantSet, options.request(for: name, model: model)))
    }
}
