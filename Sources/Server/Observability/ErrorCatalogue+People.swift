extension ErrorCatalogue {
    /// Who gets in, and who does not.
    static let people: [Entry] = [
        Entry(
            "E-AUDIT-DIFFERS",
            "The record was changed on a node's disk",
            "A node has other or fewer lines than the other nodes, or shows others than its own log has. Damage does not look "
                + "like that: somebody who has that node's root key wrote there. `warbler cluster status` names it.",
            "Keep a copy of its disk, and take the machine for broken into. With three nodes or more: `warbler cluster "
                + "remove NAME`, and let a clean machine join. With fewer, `warbler audit verify` with a witness's "
                + "hashes says which is right, and a backup has the lines as they were."
        ),
        Entry(
            "E-LDAP-AWAY",
            "The directory cannot be asked",
            "Its people cannot log in with the password they have there. Who is logged in stays in, accounts with a "
                + "password of this server's own get in, and nobody is locked. The message says what is wrong.",
            "Put it right: no restart is needed for what is wrong with the directory. After a change of the settings "
                + "(`ldap.…`), `warbler config check FILE` tries them."
        ),
        Entry(
            "E-LDAP-MISSING",
            "The directory lacks many people at once",
            "More than five people, and more than a tenth of all who log in by the directory, do not pass `ldap.filter` "
                + "any more. People do not leave like that, so nobody was locked.",
            "See what became of them in the directory, and of `ldap.base` and `ldap.filter`. If they are to be locked: "
                + "warbler ldap confirm."
        ),
        Entry(
            "E-ACCESS-DENIED",
            "Your role does not allow this",
            "Nothing was done, and the record says that you asked. The message names the rule.",
            "warbler access explain YOU COMMAND says who may. An owner gives roles: warbler role give."
        ),
    ]
}
