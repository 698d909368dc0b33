package import Primitives
import Synchronization
import Platform

/// The people whom an organisation keeps in a directory (LDAP): who somebody is, and whether their password is right.
/// libldap blocks, so all of it runs on a few threads of its own.
package final class LDAPDirectory: Sendable {
    /// Somebody in the directory who passes the filter, and did not prove yet that it is them.
    package struct Candidate: Sendable, Equatable {
        package let person: ForeignPerson
        let place: String
        package init(person: ForeignPerson, place: String) {
            self.person = person
            self.place = place
        }
    }

    /// What a connection is used for: one that people prove themselves with speaks for whoever was the last.
    private enum Use { case search, proof }

    private struct Outage {
        var failure: LDAPFailure
        var until: MonotonicTime
    }

    private let settings: LDAPSettings
    private let pool: WorkerPool
    private let alarms = Alarms()
    private let idle = Mutex<[Use: [LDAPConnection]]>([:])
    private let outage = Mutex<Outage?>(nil)
    /// Which of the addresses.
    private let answering = Atomic(0)

    private static let nameBytesMax = 255
    private static let threads = 4
    private static let waitingMax = 256
    /// So many are asked for with one question.
    private static let questionMax = 100
    /// For such a question, which may have the directory look at everybody.
    private static let longMilliseconds: UInt64 = 30_000

    package init(_ settings: LDAPSettings) {
        self.settings = settings
        pool = WorkerPool(threads: Self.threads, waitingMax: Self.waitingMax)
    }

    package func stop() {
        pool.stop()
        idle.withLock { $0 = [:] }
        alarms.stop()
    }

    // MARK: Logging in

    /// Who goes by that name there; nil for nobody.
    package func find(_ name: String) async throws(LDAPFailure) -> Candidate? {
        guard !name.isEmpty, name.utf8.count <= Self.nameBytesMax else { return nil }
        return try await candidate(LDAPFilter.equals(settings.nameAttribute, name.utf8))
    }

    /// The same for somebody who is known already, whatever they are called by now.
    package func find(knownBy subject: String) async throws(LDAPFailure) -> Candidate? {
        guard let id = LDAPIdentifier.value(of: subject, in: settings.idAttribute) else {
            return nil
        }
        return try await candidate(LDAPFilter.equals(settings.idAttribute, id))
    }

    /// The first role whose filter one of these passes.
    package func role(of subjects: [String]) async throws(LDAPFailure) -> String? {
        let ids = subjects.compactMap { LDAPIdentifier.value(of: $0, in: settings.idAttribute) }
        for one in settings.roles {
            for id in ids {
                let who = LDAPFilter.all([LDAPFilter.equals(settings.idAttribute, id), one.group])
                if try await candidate(who) != nil { return one.role }
            }
        }
        return nil
    }

    private func candidate(_ who: String) async throws(LDAPFailure) -> Candidate? {
        let question = LDAPFilter.all([settings.filter, who])
        return try await run { [self] () throws(LDAPFailure) in
            let found: [LDAPEntry]
            do throws(LDAPFailure) {
                found = try use(.search) { connection throws(LDAPFailure) in
                    try connection.search(question, max: 2)
                }
            } catch {
                throw error.cause == .tooMany ? LDAPFailure(.ambiguous) : error
            }
            guard let first = found.first else { return nil }
            guard found.count == 1 else { throw LDAPFailure(.ambiguous) }
            guard let person = person(first) else { throw LDAPFailure(.noIdentifier) }
            return Candidate(person: person, place: first.place)
        }
    }

    /// Whether that is their password. The empty one is nobody's: directories let it pass, for anybody.
    package func isRight(
        _ password: String,
        of candidate: Candidate
    ) async throws(LDAPFailure) -> Bool {
        // A directory written in C may read no further than the first zero.
        guard !password.isEmpty, !password.utf8.contains(0) else { return false }
        return try await run { [self] () throws(LDAPFailure) in
            try use(.proof) { connection throws(LDAPFailure) in
                try connection.bind(candidate.place, password) == .right
            }
        }
    }

    // MARK: Looking after accounts

    /// Who of these people does not pass the filter any more: all of them are asked for, or it fails.
    package func missing(among subjects: [String]) async throws(LDAPFailure) -> Set<ByteString> {
        try await run { [self] () throws(LDAPFailure) in
            try checkSight()
            var missing = Set(subjects.map { ByteString($0) })
            for start in stride(from: 0, to: subjects.count, by: Self.questionMax) {
                let some = subjects[start..<min(start + Self.questionMax, subjects.count)]
                missing.subtract(try present(among: some))
            }
            return missing
        }
    }

    /// Whether people can be seen at all.
    package func check() async throws(LDAPFailure) {
        try await run { [self] () throws(LDAPFailure) in try checkSight() }
    }

    /// Somebody who may see nobody is told that there is nobody. Accounts must not depend on that.
    private func checkSight() throws(LDAPFailure) {
        let seen = try use(.search) { connection throws(LDAPFailure) in
            try connection.search(
                settings.filter,
                max: 1,
                isSample: true,
                withinMilliseconds: Self.longMilliseconds
            )
        }
        guard let first = seen.first else { throw LDAPFailure(.nobody) }
        guard person(first) != nil else { throw LDAPFailure(.noIdentifier) }
    }

    private func present(among subjects: ArraySlice<String>) throws(LDAPFailure) -> Set<ByteString>
    {
        let wanted = subjects.compactMap { LDAPIdentifier.value(of: $0, in: settings.idAttribute) }
            .map { LDAPFilter.equals(settings.idAttribute, $0) }
        guard !wanted.isEmpty else { return [] }
        let question = LDAPFilter.all([settings.filter, LDAPFilter.any(wanted)])
        let found = try use(.search) { connection throws(LDAPFailure) in
            try connection.search(
                question,
                max: wanted.count + 1,
                withinMilliseconds: Self.longMilliseconds
            )
        }
        return Set(found.compactMap { person($0).map { ByteString($0.subject) } })
    }

    private func person(_ entry: LDAPEntry) -> ForeignPerson? {
        func text(_ attribute: String) -> String? {
            entry.values[ByteString(attribute)]?.first.flatMap {
                String(validating: $0, as: UTF8.self)
            }
        }
        guard let id = entry.values[ByteString(settings.idAttribute)]?.first,
            let subject = LDAPIdentifier.text(of: id, in: settings.idAttribute)
        else { return nil }
        return ForeignPerson(
            subject: subject,
            name: text(settings.nameAttribute),
            displayName: text(settings.displayNameAttribute)
        )
    }

    // MARK: Threads and connections

    private func run<Value: Sendable>(
        _ body: @escaping @Sendable () throws(LDAPFailure) -> Value
    ) async throws(LDAPFailure) -> Value {
        if let failure = currentOutage { throw failure }
        let result = await withCheckedContinuation { continuation in
            let isTaken = pool.submit {
                continuation.resume(returning: Result { () throws(LDAPFailure) in try body() })
            }
            if !isTaken { continuation.resume(returning: .failure(LDAPFailure(.busy))) }
        }
        return try result.get()
    }

    /// Why nobody is asked at the moment. Those who wait for a thread are spared the wait for the directory.
    private var currentOutage: LDAPFailure? {
        outage.withLock { outage in
            outage.flatMap { MonotonicTime.now < $0.until ? $0.failure : nil }
        }
    }

    private func use<Value>(
        _ use: Use,
        _ body: (LDAPConnection) throws(LDAPFailure) -> Value
    ) throws(LDAPFailure) -> Value {
        if let failure = currentOutage { throw failure }
        do throws(LDAPFailure) {
            if let known = take(use) {
                do throws(LDAPFailure) {
                    return try ask(known, use, body)
                } catch {
                    // Directories end connections that rest. Whatever else it is, a new one will tell.
                    guard error.cause == .away, !known.isLate else { throw error }
                }
            }
            let new = try connect()
            if use == .search { try introduce(new) }
            return try ask(new, use, body)
        } catch {
            if error.isOutage {
                let until = MonotonicTime.now.adding(milliseconds: settings.outageMilliseconds)
                outage.withLock { $0 = Outage(failure: error, until: until) }
            }
            throw error
        }
    }

    /// Whatever fails ends the connection.
    private func ask<Value>(
        _ connection: LDAPConnection,
        _ use: Use,
        _ body: (LDAPConnection) throws(LDAPFailure) -> Value
    ) throws(LDAPFailure) -> Value {
        let value = try body(connection)
        idle.withLock { $0[use, default: []].append(connection) }
        return value
    }

    /// To the machine that answered last, or the first of the others that does.
    private func connect() throws(LDAPFailure) -> LDAPConnection {
        var failure = LDAPFailure(.away)
        let first = answering.load(ordering: .relaxed)
        for turn in settings.addresses.indices {
            let next = (first + turn) % settings.addresses.count
            do throws(LDAPFailure) {
                let new = try LDAPConnection(to: settings.addresses[next], settings, alarms)
                answering.store(next, ordering: .relaxed)
                return new
            } catch {
                failure = error
            }
        }
        throw failure
    }

    private func introduce(_ connection: LDAPConnection) throws(LDAPFailure) {
        guard let searcher = settings.searcher else { return }
        guard try connection.bind(searcher.name, searcher.password) == .right else {
            throw LDAPFailure(.searcherRefused)
        }
    }

    private func take(_ use: Use) -> LDAPConnection? {
        let now = MonotonicTime.now
        // The last one rested least. Those that rested too long end outside the lock.
        let rested = idle.withLock { idle -> [LDAPConnection]? in
            guard let last = idle[use]?.last,
                last.usedAt.adding(milliseconds: settings.idleMilliseconds) < now
            else {
                return nil
            }
            return idle.removeValue(forKey: use)
        }
        return rested == nil ? idle.withLock { $0[use]?.popLast() } : nil
    }
}
