import Keyspace
package import Primitives
package import Projections

/// What a node listens for, on whichever port. Other nodes are known by their keys, and no list is about them.
package enum Listener: UInt8, CaseIterable, Sendable {
    /// Matrix clients, and the pages for people.
    case client = 1
    /// `warbler` from afar, and its login.
    case admin = 2
    case metrics = 3

    package var name: String {
        switch self {
        case .client: "client"
        case .admin: "admin"
        case .metrics: "metrics"
        }
    }
}

/// Which requests a list is about.
package struct ListScope: Sendable, Hashable {
    /// Nil: everybody's, also of who is not logged in.
    package var role: Role?
    /// Nil: at all of them.
    package var listener: Listener?

    package init(role: Role? = nil, listener: Listener? = nil) {
        self.role = role
        self.listener = listener
    }

    /// The scope as text, such as `role=support listener=admin`. This text is also the key of the
    /// `accessList` row, so changing it or a role or listener name requires a new `RowLayout`.
    package var name: String { "role=\(role?.name ?? "any") listener=\(listener?.name ?? "any")" }

    func encode(into writer: inout ByteWriter) {
        writer.u8(role?.rawValue ?? 0)
        writer.u8(listener?.rawValue ?? 0)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let (who, place) = (try reader.u8(), try reader.u8())
        self.init(role: Role(rawValue: who), listener: Listener(rawValue: place))
        guard role != nil || who == 0, listener != nil || place == 0 else {
            throw .invalid("unknown role or listener")
        }
    }
}

/// From where some requests may come. What is denied is, whatever is allowed.
package struct AccessList: Row, Hashable {
    package var scope: ListScope
    /// Nil: everywhere. Empty: nowhere, so that taking a network away never lets anybody in.
    package var allowed: Networks?
    package var denied: Networks

    package init(_ scope: ListScope, allowed: Networks? = nil, denied: Networks = Networks()) {
        self.scope = scope
        self.allowed = allowed
        self.denied = denied
    }

    /// The same as no list.
    package var isVoid: Bool { allowed == nil && denied.all.isEmpty }
    var count: Int { (allowed?.all.count ?? 0) + denied.all.count }

    fileprivate func refuses(_ address: IPNetwork, _ role: Role?, _ listener: Listener) -> Bool {
        guard scope.role == nil || scope.role == role,
            scope.listener == nil || scope.listener == listener
        else { return false }
        return denied.contains(address) || allowed?.contains(address) == false
    }

    /// Lets in whom both let in.
    package func narrowed(by other: AccessList) -> AccessList {
        let both = allowed.flatMap { other.allowed?.intersection($0) }
        return AccessList(
            scope,
            allowed: both ?? allowed ?? other.allowed,
            denied: denied.adding(other.denied)
        )
    }

    package func encode(into writer: inout ByteWriter) {
        scope.encode(into: &writer)
        writer.bool(allowed != nil)
        allowed?.encode(into: &writer)
        denied.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        scope = try ListScope(from: &reader)
        allowed = try reader.bool() ? try Networks(from: &reader) : nil
        denied = try Networks(from: &reader)
    }
}

/// A list that locks its author out. It stands in the place of the one before until its end, which every reader sees
/// for itself: nothing has to run, lead or be written for the author to get in again.
package struct ListTrial: Row, Hashable {
    package static let milliseconds: UInt64 = 60_000

    package var list: AccessList
    /// The author's.
    package var role: Role
    package var endsAt: WallTime

    package init(_ list: AccessList, by role: Role, endsAt: WallTime) {
        self.list = list
        self.role = role
        self.endsAt = endsAt
    }

    package func encode(into writer: inout ByteWriter) {
        list.encode(into: &writer)
        writer.u8(role.rawValue)
        writer.varint(endsAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        list = try AccessList(from: &reader)
        role = try Role(from: &reader)
        endsAt = try reader.wallTime()
    }
}

/// All lists. A request has to pass each one that is about it.
package struct AccessLists: Sendable {
    package var settled: [AccessList]
    /// It may be over.
    package var trial: ListTrial?

    package init(_ settled: [AccessList] = [], trial: ListTrial? = nil) {
        self.settled = settled
        self.trial = trial
    }

    package var isEmpty: Bool { settled.isEmpty && trial == nil }

    package subscript(scope: ListScope) -> AccessList {
        settled.first { $0.scope == scope } ?? AccessList(scope)
    }

    package func trial(at now: WallTime) -> ListTrial? {
        trial.flatMap { $0.endsAt > now ? $0 : nil }
    }

    /// A list that keeps this request out; nil where it may come.
    /// - Parameter role: nil for who is not known.
    package func refusing(
        _ address: IPNetwork,
        as role: Role?,
        at listener: Listener,
        now: WallTime
    ) -> ListScope? {
        let tried = trial(at: now)?.list
        if let tried, tried.refuses(address, role, listener) { return tried.scope }
        return settled.first { $0.scope != tried?.scope && $0.refuses(address, role, listener) }?
            .scope
    }
}

extension StateKeys {
    package func accessList(_ scope: ListScope) -> RowKey<AccessList> {
        RowKey(key(.accessList).last(scope.name))
    }
    var accessLists: RowPrefix<AccessList> { RowPrefix(key(.accessList)) }
    var listTrial: RowKey<ListTrial> { RowKey(key(.listTrial)) }
}

extension StateReader {
    /// Of the control plane.
    package func accessLists() throws -> AccessLists {
        let settled = try named(keys.accessLists, as: ByteString.self).map(\.row)
        return AccessLists(settled, trial: try self[keys.listTrial])
    }
}
