import CLDAP
import Glibc
import Primitives
import Platform

/// One person, or whatever else the directory knows.
struct LDAPEntry: Sendable {
    /// Where it is in the tree, as the directory writes it.
    let place: String
    /// Values by the names that were asked for.
    let values: [ByteString: [[UInt8]]]
}

/// A conversation with a directory. Blocks; one thread at a time.
///
/// After any failure the connection is good for nothing: libldap would connect anew by itself, and without TLS.
///
/// `@unchecked Sendable`: whoever has it has taken it out of the pool.
final class LDAPConnection: @unchecked Sendable {
    private let handle: OpaquePointer
    private let socket: LDAPSocket
    private let alarms: Alarms
    private let settings: LDAPSettings
    private(set) var usedAt = MonotonicTime.now

    /// More than any person has to say.
    private static let answerBytesMax = 1 << 20

    /// With TLS, unless the settings do without.
    init(
        to address: LDAPAddress,
        _ settings: LDAPSettings,
        _ alarms: Alarms
    ) throws(LDAPFailure) {
        let deadline = MonotonicTime.now.adding(milliseconds: settings.answerMilliseconds)
        let (speak, socket) = try LDAPSocket.connect(to: address, until: deadline)
        var handle: OpaquePointer?
        let authorities = settings.isPlain ? nil : settings.authorityFile
        let result = warbler_ldap_open(
            speak,
            address.description,
            authorities,
            Self.answerBytesMax,
            &handle
        )
        guard result == LDAP_SUCCESS, let handle else {
            throw LDAPFailure(result == LDAP_PARAM_ERROR ? .noAuthorities : .other)
        }
        self.handle = handle
        self.socket = socket
        self.alarms = alarms
        self.settings = settings
        guard !settings.isPlain else { return }
        let greeting = within(settings.answerMilliseconds) {
            address.isTLS ? ldap_install_tls(handle) : ldap_start_tls_s(handle, nil, nil)
        }
        guard greeting == LDAP_SUCCESS, ldap_tls_inplace(handle) != 0 else {
            throw LDAPFailure(socket.isCut ? .away : .insecure, "\(address): \(words(greeting))")
        }
    }

    deinit { ldap_unbind_ext(handle, nil, nil) }

    /// Its time was over: nobody asks the same again.
    var isLate: Bool { socket.isCut }

    // MARK: Questions

    enum Verdict: Sendable { case right, wrong }

    /// Says who speaks from now on.
    func bind(_ place: String, _ password: String) throws(LDAPFailure) -> Verdict {
        // Directories take either of these for somebody who does not say who they are, and let them in.
        guard !place.isEmpty, !password.isEmpty else { return .wrong }
        // Never in the clear, whatever became of the connection.
        guard settings.isPlain || ldap_tls_inplace(handle) != 0 else {
            throw LDAPFailure(.insecure)
        }
        let secret = Array(password.utf8)
        let result = within(settings.answerMilliseconds) {
            secret.withUnsafeBufferPointer { secret in
                secret.withMemoryRebound(to: CChar.self) {
                    warbler_ldap_bind(handle, place, $0.baseAddress, $0.count)
                }
            }
        }
        switch result {
        case LDAP_SUCCESS: return .right
        // What directories say of wrong passwords, of people who are disabled or locked out, and of those without one.
        case LDAP_INVALID_CREDENTIALS, LDAP_INAPPROPRIATE_AUTH, LDAP_UNWILLING_TO_PERFORM,
            LDAP_CONSTRAINT_VIOLATION, LDAP_INSUFFICIENT_ACCESS, LDAP_NO_SUCH_OBJECT,
            LDAP_INVALID_DN_SYNTAX:
            return .wrong
        default: throw failure(result)
        }
    }

    /// Those who pass, all or none. `isSample`: the first few will do.
    func search(
        _ filter: String,
        max: Int,
        isSample: Bool = false,
        withinMilliseconds time: UInt64? = nil
    ) throws(LDAPFailure) -> [LDAPEntry] {
        let time = time ?? settings.answerMilliseconds
        // The directory gives up first, if it can.
        var limit = timeval(tv_sec: Swift.max(1, Int(time / 1_000)), tv_usec: 0)
        var answer: OpaquePointer?
        defer { ldap_msgfree(answer) }
        let result = withCStrings(settings.attributes) { names in
            within(time + 500) {
                ldap_search_ext_s(
                    handle,
                    settings.base,
                    Int32(warbler_ldap_subtree),
                    filter,
                    names,
                    0,
                    nil,
                    nil,
                    &limit,
                    Int32(max),
                    &answer
                )
            }
        }
        guard result == LDAP_SUCCESS || result == LDAP_SIZELIMIT_EXCEEDED && isSample else {
            throw failure(result)
        }
        var entries: [LDAPEntry] = []
        var next = ldap_first_entry(handle, answer)
        while let entry = next {
            entries.append(read(entry))
            next = ldap_next_entry(handle, entry)
        }
        return entries
    }

    private func read(_ entry: OpaquePointer) -> LDAPEntry {
        let place = ldap_get_dn(handle, entry)
        defer { ldap_memfree(place) }
        var values: [ByteString: [[UInt8]]] = [:]
        for name in settings.attributes {
            guard let found = ldap_get_values_len(handle, entry, name) else { continue }
            defer { ldap_value_free_len(found) }
            values[ByteString(name)] = (0..<Int(ldap_count_values_len(found))).compactMap {
                position in
                found[position].map { value in
                    Array(
                        UnsafeRawBufferPointer(
                            start: value.pointee.bv_val,
                            count: Int(value.pointee.bv_len)
                        )
                    )
                }
            }
        }
        return LDAPEntry(place: place.map { String(cString: $0) } ?? "", values: values)
    }

    // MARK: Waiting

    private func within(_ milliseconds: UInt64, _ body: () -> Int32) -> Int32 {
        let cancel = alarms.schedule(afterMilliseconds: milliseconds) { [socket] in socket.cut() }
        defer {
            cancel()
            usedAt = MonotonicTime.now
        }
        return body()
    }

    private func failure(_ result: Int32) -> LDAPFailure {
        let cause: LDAPFailure.Cause =
            switch result {
            case LDAP_SERVER_DOWN, LDAP_TIMEOUT, LDAP_CONNECT_ERROR, LDAP_BUSY, LDAP_UNAVAILABLE,
                LDAP_TIMELIMIT_EXCEEDED:
                .away
            case LDAP_SIZELIMIT_EXCEEDED: .tooMany
            case LDAP_FILTER_ERROR: .badFilter
            case LDAP_NO_SUCH_OBJECT, LDAP_INSUFFICIENT_ACCESS, LDAP_INVALID_DN_SYNTAX: .noBase
            default: .other
            }
        return LDAPFailure(cause, words(result))
    }

    /// What went wrong in the words of libldap, and of whoever is on the other side.
    private func words(_ result: Int32) -> String {
        guard !socket.isCut else { return "timed out" }
        var diagnosis: UnsafeMutablePointer<CChar>?
        ldap_get_option(handle, LDAP_OPT_DIAGNOSTIC_MESSAGE, &diagnosis)
        defer { ldap_memfree(diagnosis) }
        let general = String(cString: ldap_err2string(result))
        // Of a certificate that it does not believe, libldap has no better word than "(unknown error code)".
        guard let diagnosis, diagnosis.pointee != 0,
            UInt8(bitPattern: diagnosis.pointee) != UInt8(ascii: "(")
        else {
            return general
        }
        return "\(general): \(String(cString: diagnosis).prefix(200))"
    }
}
