import AdminProtocol
import ArgumentParser
import Configuration
import Glibc

/// The choice during setup of whether private rooms are end-to-end encrypted.
enum EncryptionChoice: String, CaseIterable, ExpressibleByArgument {
    case `default`, always, never

    /// Asks on a terminal, unless the server is a trial, has an owner or already has this policy.
    static func ask(for configuration: Configuration) -> EncryptionChoice? {
        guard isatty(STDIN_FILENO) == 1, configuration.server.name != "localhost",
            let roles = try? configuration.call(\.roleList, NoArguments()).roles,
            !roles.contains(where: { $0.role == "owner" }),
            let policies = try? configuration.call(\.policyList, NoArguments()).policies,
            policies.contains(where: {
                $0.name == Policy.encryption.rawValue && $0.origin == "default"
            })
        else { return nil }
        Terminal.note(
            """
            Should private rooms be end-to-end encrypted? A room cannot turn encryption off again.
            In an encrypted room, server-side search, webhooks and assistants do not work, and a
            legal hold exports only ciphertext.
              default  Apps encrypt a private room unless its creator turns that off
              always   The server encrypts every private room
              never    No room can be encrypted

            """
        )
        while true {
            Terminal.note("Encryption [default]: ")
            guard let answer = readLine()?.filter({ !$0.isWhitespace }) else { return nil }
            if answer.isEmpty { return .default }
            if let choice = EncryptionChoice(rawValue: answer) { return choice }
        }
    }

    /// Stores the choice as a policy. A value in the file would apply only to this node.
    func store(in configuration: Configuration) throws {
        let value: Configuration.NewRoomEncryption =
            switch self {
            case .default: .off
            case .always: .private
            case .never: .never
            }
        _ = try configuration.call(
            \.policySet,
            .init(name: Policy.encryption.rawValue, value: value.rawValue)
        )
    }
}
