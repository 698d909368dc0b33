import AdminProtocol
import ArgumentParser

struct LDAPCheckCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Query LDAP now and list the users who are missing, without locking them.",
        discussion: "The list omits accounts that the LDAP sync has already locked."
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.ldapCheck)
        let note =
            "An entry is not imported if its name is taken or invalid. "
            + "See `warbler guide Groups#sync-groups-from-ldap`."
        node.show(response, note: response.notImported?.isEmpty == false ? note : nil)
    }
}

struct LDAPConfirmCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "confirm",
        abstract: "Lock all accounts that are missing from LDAP, regardless of their number."
    )

    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        if !yes {
            let missing = try node.call(\.ldapCheck).missing.count
            try Terminal.confirm(
                "Lock \(counted(missing, "account")) missing from LDAP?",
                cancelled: "Cancelled. No changes were made."
            )
        }
        node.show(try node.call(\.ldapConfirm))
    }
}
