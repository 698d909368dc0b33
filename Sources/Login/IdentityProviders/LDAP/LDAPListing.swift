package import Primitives

/// All users and groups of an LDAP directory.
package struct LDAPListing: Sendable, Equatable {
    typealias Item = (entry: LDAPEntry, identity: ExternalUser)

    /// A group with the subjects of its users, including those of nested groups.
    package struct Group: Sendable, Equatable {
        package let name: String
        package let members: Set<ByteString>
    }

    static let groupAttributes = ["cn", "member", "uniqueMember", "memberUid", "memberOf"]

    package let users: [ExternalUser]
    /// The groups, by their permanent identifiers.
    package private(set) var groups: [ByteString: Group] = [:]

    init(users: [Item], groups: [Item]) {
        self.users = users.map(\.identity)
        var subjects: [ByteString: ByteString] = [:]
        var named: [ByteString: [ByteString]] = [:]
        for (entry, user) in users {
            let dn = LDAPEntry.key(ofDN: entry.dn)
            subjects[dn] = ByteString(user.subject)
            if let name = user.name { named[ByteString(name), default: []].append(dn) }
        }
        var backlinks: [ByteString: [ByteString]] = [:]
        for (entry, _) in users + groups {
            let dn = LDAPEntry.key(ofDN: entry.dn)
            for group in entry.texts("memberOf") {
                backlinks[LDAPEntry.key(ofDN: group), default: []].append(dn)
            }
        }
        var children: [ByteString: [ByteString]] = [:]
        for (entry, _) in groups {
            let dn = LDAPEntry.key(ofDN: entry.dn)
            var members = (entry.texts("member") + entry.texts("uniqueMember")).map {
                LDAPEntry.key(ofDN: $0)
            }
            // Active Directory returns no plain `member` values for more than 1,500 members.
            if members.isEmpty { members = backlinks[dn] ?? [] }
            for name in entry.texts("memberUid") {
                if let found = named[ByteString(name)], found.count == 1 { members += found }
            }
            children[dn] = members
        }
        for (entry, identity) in groups {
            var pending = [LDAPEntry.key(ofDN: entry.dn)]
            var seen: Set<ByteString> = []
            while let dn = pending.popLast() {
                if seen.insert(dn).inserted { pending += children[dn] ?? [] }
            }
            self.groups[ByteString(identity.subject)] = Group(
                name: entry.texts("cn").first ?? identity.subject,
                members: Set(seen.compactMap { subjects[$0] })
            )
        }
    }
}
