package import Primitives

/// A list as it is from here on. It ends whatever was on trial.
package struct AccessListSet: FactPayload {
    package static var kind: UInt8 { 150 }
    package static var retention: Retention { .kept }
    package var list: AccessList

    package init(_ list: AccessList) { self.list = list }
    package func encode(into writer: inout ByteWriter) { list.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        list = try AccessList(from: &reader)
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        if list.isVoid {
            rows.delete(rows.keys.accessList(list.scope))
        } else {
            rows.put(rows.keys.accessList(list.scope), list)
        }
        rows.delete(rows.keys.listTrial)
        rows.note(.list(list))
    }
}

/// A list is on trial, in the place of any that was.
package struct ListTrialSet: FactPayload {
    package static var kind: UInt8 { 151 }
    package static var retention: Retention { .passing }
    package var trial: ListTrial

    package init(_ trial: ListTrial) { self.trial = trial }
    package func encode(into writer: inout ByteWriter) { trial.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        trial = try ListTrial(from: &reader)
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.put(rows.keys.listTrial, trial)
        rows.note(.listTrial(trial))
    }
}

/// What a restore makes of the lists: they let in whom they let in both at the restored moment and in the end.
package struct RestoredLists: Sendable {
    private var then: [ListScope: AccessList] = [:]
    private var last: [ListScope: AccessList] = [:]

    package init() {}

    /// - Parameter isKept: false for what came behind the moment.
    package mutating func note(_ fact: Fact, isKept: Bool) {
        guard case .accessListSet(let set) = fact else { return }
        if isKept { then[set.list.scope] = set.list } else { last[set.list.scope] = set.list }
    }

    package var facts: [Fact] {
        last.values.sorted { $0.scope.name < $1.scope.name }.map {
            .accessListSet(AccessListSet(then[$0.scope]?.narrowed(by: $0) ?? $0))
        }
    }
}
