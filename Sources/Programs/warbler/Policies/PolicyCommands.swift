import AdminProtocol
import ArgumentParser
import Configuration
import Primitives

struct PolicyList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the policies with their values and origins."
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.policyList)
        let rows = response.policies.map { Line(name: $0.name, origin: $0.origin, value: $0.value) }
        node.show(response, asText: rows)
        for policy in response.policies where !policy.locked { policy.warnOfLocks() }
    }

    private struct Line: Encodable {
        let name, origin, value: String
    }
}

struct PolicySetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Change a policy on all nodes.",
        discussion: "`warbler config default` describes each policy and its values."
    )

    @Argument(help: "The policy, such as permissions.create_rooms.") var name: String
    @Argument(
        help: """
            The new value. Separate the items of a list with commas. For branding.logo_file, name \
            an image on this machine.
            """
    )
    var value: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        var request = PolicySetRequest(name: name, value: value)
        if name == Policy.logo.rawValue {
            let image = try bytesOfFile(value, byteLimit: Configuration.Logo.bytesMax + 1)
            request = PolicySetRequest(name: name, image: Base64.padded(image))
        }
        let response = try node.call(\.policySet, request)
        node.show(response)
        response.warnOfLocks()
    }
}

struct PolicyReset: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reset",
        abstract: "Return a policy to its default value."
    )

    @Argument(help: "The policy, such as permissions.create_rooms.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.policyReset, NameRequest(name: name))
        node.show(response)
        response.warnOfLocks()
    }
}

extension PolicyResponse {
    fileprivate func warnOfLocks() {
        guard !lockedOn.isEmpty else { return }
        Terminal.note(
            "Warning: \(name) does not apply on \(lockedOn.joined(separator: ", ")). Remove the "
                + "setting from the configuration there, and restart.\n"
        )
    }
}
