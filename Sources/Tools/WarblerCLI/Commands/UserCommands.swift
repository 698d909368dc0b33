import AdminProtocol
import ArgumentParser

struct UserCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user",
        abstract: "Creates and looks after accounts.",
        discussion: """
            A name is a local part (alice) or a whole user ID (@alice:example.org). A password \
            is never an argument, where other users of the machine could read it: it is typed, \
            or read from standard input, or generated and shown once.
            """,
        subcommands: [
            UserCreate.self, UserInvite.self, UserList.self, UserShow.self,
            UserResetPassword.self, UserRescue.self, UserLock.self, UserUnlock.self,
            UserLink.self, UserUnlink.self, UserDeactivate.self,
        ]
    )
}

/// Where a new password comes from.
struct PasswordOptions: ParsableArguments {
    @Flag(help: "Let the server make a password and show it once.")
    var generatePassword = false

    func members(for name: String) throws -> [AdminValue.Member] {
        if generatePassword { return [.init("generate_password", true)] }
        guard let password = Terminal.readPassword(for: name), !password.isEmpty else {
            throw Outcome.fail(
                "no password was given. Enter a password, or use --generate-password.",
                Outcome.usage
            )
        }
        return [.init("password", .string(password))]
    }
}

struct UserCreate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create",
        abstract: "Makes an account."
    )

    @Argument(help: "Local part or user ID.") var name: String
    @Option(help: ArgumentHelp("Name shown to others.", valueName: "text"))
    var displayName: String?
    @Flag(help: "An owner: needs a second factor at the next login.") var admin = false
    @OptionGroup var password: PasswordOptions
    @OptionGroup var node: NodeOptions

    func run() throws {
        var members: [AdminValue.Member] = [.init("name", .string(name))]
        if admin { members.append(.init("admin", true)) }
        if let displayName { members.append(.init("display_name", .string(displayName))) }
        members += try password.members(for: name)
        let answer = try node.call("user.create", .object(members))
        node.show(answer)
        guard !node.json, let link = answer["phone_link"]?.string else { return }
        Terminal.endWithCode(of: link)
    }
}

struct UserList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists all accounts."
    )

    @Flag(help: "Only those whose login asks for a password and nothing else.")
    var withoutSecondFactor = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let answer = try node.call(
            "user.list",
            ["without_second_factor": .bool(withoutSecondFactor)]
        )
        node.show(node.json ? answer : answer["users"] ?? answer)
    }
}

struct UserShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Shows an account, its devices and rooms."
    )

    @Argument(help: "Local part or user ID.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(try node.call("user.show", ["name": .string(name)]))
    }
}

struct UserResetPassword: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reset-password",
        abstract: "Set a new password and revoke the account's other credentials.",
        discussion: """
            This command logs out all devices and browsers. It removes app passwords, second \
            factors, recovery codes, and the single sign-on and LDAP identities that the user linked. \
            It prompts for the password, or reads it from standard input.
            """
    )

    @Argument(help: "Local part or user ID.") var name: String
    @OptionGroup var password: PasswordOptions
    @OptionGroup var node: NodeOptions

    func run() throws {
        var members: [AdminValue.Member] = [.init("name", .string(name))]
        members += try password.members(for: name)
        node.show(try node.call("user.reset-password", .object(members)))
    }
}

struct UserDeactivate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "deactivate",
        abstract: "Closes an account for good.",
        discussion: """
            It leaves all rooms and cannot log in again; its name is not given out anew. With \
            --erase its key is destroyed as well: what it wrote can then be read by nobody. \
            From a desk, that waits for a second person: see `warbler approval`.
            """
    )

    @Argument(help: "Local part or user ID.") var name: String
    @Flag(help: "Destroy the user's key: their messages are gone everywhere.") var erase = false
    @Flag(help: "Do not ask.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        if !yes {
            Terminal.note(
                "\(erase ? "Close and erase" : "Close") the account \(name) for good? [yes/no] "
            )
            guard readLine() == "yes" else {
                throw Outcome.fail("nothing was done", Outcome.refused)
            }
        }
        node.show(
            try node.call(
                "user.deactivate",
                ["name": .string(name), "erase": .bool(erase)]
            )
        )
    }
}

struct UserInvite: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "invite",
        abstract: "Prints a link by which somebody makes their account themselves.",
        discussion: """
            They choose the password, and nobody else learns it. The link is for this name, works once and holds \
            for a week: send it on a way that only they read.
            """
    )

    @Argument(help: "Local part or user ID that they get.") var name: String
    @Flag(help: "An owner: sets up a second factor with the first login.") var admin = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let answer = try node.call("user.invite", ["name": .string(name), "admin": .bool(admin)])
        node.show(answer)
        guard !node.json, let link = answer["link"]?.string else { return }
        Terminal.endWithCode(of: link)
    }
}

struct UserRescue: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rescue",
        abstract: "Recover an account that was compromised or whose user lost the second factor.",
        discussion: """
            This command logs out all devices and browsers. It removes the password, app passwords, \
            second factors, recovery codes, and the single sign-on and LDAP identities that the \
            user linked. It then prints a single-use link, valid for one hour, at which the user sets a new password. \
            If the server has no login page, it prints a new password instead. Verify the user's \
            identity first: the link gives full access to the account.
            """
    )

    @Argument(help: "Local part or user ID.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call("user.rescue", ["name": .string(name)])) }
}

struct UserLock: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock",
        abstract: "Keeps somebody out for now.",
        discussion:
            "They stay logged in and keep their keys, but can read and write nothing until `unlock`."
    )

    @Argument(help: "Local part or user ID.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call("user.lock", ["name": .string(name)])) }
}

struct UserUnlock: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unlock",
        abstract: "Lets somebody go on who was locked."
    )

    @Argument(help: "Local part or user ID.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call("user.unlock", ["name": .string(name)])) }
}

/// Who somebody is in another system.
struct ForeignOptions: ParsableArguments {
    @Argument(help: "Local part or user ID.") var name: String
    @Argument(help: "The `id` of an entry of `open_id_providers`, or ldap.") var provider: String
    @Argument(help: "Who they are there, by what never changes: `sub`, or `entryUUID`.")
    var subject: String

    var members: AdminValue {
        ["name": .string(name), "provider": .string(provider), "subject": .string(subject)]
    }
}

struct UserLink: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "link",
        abstract: "Lets somebody log in with an account that they have elsewhere."
    )

    @OptionGroup var person: ForeignOptions
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call("user.link", person.members)) }
}

struct UserUnlink: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unlink",
        abstract: "Remove a linked single sign-on or LDAP identity."
    )

    @OptionGroup var person: ForeignOptions
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call("user.unlink", person.members)) }
}
