import CLDAP
import Glibc
import Primitives
import Platform

/// An entry returned by an LDAP search, usually a user.
struct LDAPEntry: Sendable {
    /// The distinguished name, as returned by the LDAP server.
    let dn: String
    /// The values of the requested attributes, by attribute name.
    let values: [ByteString: [[UInt8]]]

    /// Returns the values of an attribute that are valid UTF-8.
    func texts(_ attribute: String) -> [String] {
        (values[ByteString(attribute)] ?? []).compactMap { String(validating: $0, as: UTF8.self) }
    }

    /// Returns the form in which DNs are compared, which ignores case, spacing and escaping.
    static func key(ofDN dn: String) -> ByteString {
        var normal: UnsafeMutablePointer<CChar>?
        defer { ldap_memfree(normal) }
        ldap_dn_normalize(
            dn,
            UInt32(LDAP_DN_FORMAT_LDAP),
            &normal,
            UInt32(LDAP_DN_FORMAT_LDAPV3 | LDAP_DN_PRETTY)
        )
        return ByteString((normal.map { String(cString: $0) } ?? dn).lowercased())
    }
}

/// A blocking connection to an LDAP server, for use by one thread at a time.
///
/// The connection must be discarded after any failure, because libldap would reconnect
/// automatically without TLS.
///
/// The type is `@unchecked Sendable` because a thread removes the connection from the pool before
/// using it.
final class LDAPConnection: @unchecked Sendable {
    private let handle: OpaquePointer
    private let socket: LDAPSocket
    private let timers: TimerQueue
    private let settings: LDAPSettings
    private(set) var usedAt = MonotonicTime.now

    /// The maximum response size, which exceeds that of any legitimate user entry.
    private static let responseBytesMax = 1 << 20
    /// The maximum response size if groups are read, which suffices for 100,000 members.
    private static let groupBytesMax = 16 << 20
    private static let pageSize: Int32 = 200
    private static let pagesMax = 2_500

    /// Connects and establishes TLS, unless the settings disable TLS.
    init(
        to address: LDAPAddress,
        _ settings: LDAPSettings,
        _ timers: TimerQueue
    ) throws(LDAPFailure) {
        let deadline = MonotonicTime.now.adding(milliseconds: settings.timeoutMilliseconds)
        let (descriptor, socket) = try LDAPSocket.connect(to: address, until: deadline)
        var handle: OpaquePointer?
        let caFile = settings.isPlaintext ? nil : settings.caFile
        let result = warbler_ldap_open(
            descriptor,
            address.description,
            caFile,
            settings.groupFilter == nil ? Self.responseBytesMax : Self.groupBytesMax,
            &handle
        )
        guard result == LDAP_SUCCESS, let handle else {
            throw LDAPFailure(result == LDAP_PARAM_ERROR ? .invalidCAFile : .other)
        }
        self.handle = handle
        self.socket = socket
        self.timers = timers
        self.settings = settings
        guard !settings.isPlaintext else { return }
        let handshake = withTimeout(settings.timeoutMilliseconds) {
            address.isTLS ? ldap_install_tls(handle) : ldap_start_tls_s(handle, nil, nil)
        }
        guard handshake == LDAP_SUCCESS, ldap_tls_inplace(handle) != 0 else {
            throw LDAPFailure(
                socket.isAborted ? .unreachable : .insecure,
                "\(address): \(errorMessage(handshake))"
            )
        }
    }

    deinit { ldap_unbind_ext(handle, nil, nil) }

    /// Whether an operation timed out, in which case it must not be retried.
    var hasTimedOut: Bool { socket.isAborted }

    // MARK: Operations

    enum BindResult: Sendable { case accepted, rejected }

    /// Authenticates the connection as `dn` with a simple bind.
    func bind(_ dn: String, _ password: String) throws(LDAPFailure) -> BindResult {
        // LDAP servers treat an empty DN or password as an anonymous bind, which succeeds.
        guard !dn.isEmpty, !password.isEmpty else { return .rejected }
        // Never send the password unencrypted, whatever state the connection is in.
        guard settings.isPlaintext || ldap_tls_inplace(handle) != 0 else {
            throw LDAPFailure(.insecure)
        }
        let secret = Array(password.utf8)
        let result = withTimeout(settings.timeoutMilliseconds) {
            secret.withUnsafeBufferPointer { secret in
                secret.withMemoryRebound(to: CChar.self) {
                    warbler_ldap_bind(handle, dn, $0.baseAddress, $0.count)
                }
            }
        }
        switch result {
        case LDAP_SUCCESS: return .accepted
        // LDAP servers return these codes for wrong passwords, disabled or locked users, and users
        // without a password.
        case LDAP_INVALID_CREDENTIALS, LDAP_INAPPROPRIATE_AUTH, LDAP_UNWILLING_TO_PERFORM,
            LDAP_CONSTRAINT_VIOLATION, LDAP_INSUFFICIENT_ACCESS, LDAP_NO_SUCH_OBJECT,
            LDAP_INVALID_DN_SYNTAX:
            return .rejected
        default: throw failure(result)
        }
    }

    /// Returns all entries that match `filter`, or throws if the result is incomplete. If
    /// `isSample` is true, a result that was truncated by the size limit is accepted.
    func search(
        _ filter: String,
        max: Int,
        isSample: Bool = false,
        withinMilliseconds time: UInt64? = nil
    ) throws(LDAPFailure) -> [LDAPEntry] {
        let time = time ?? settings.timeoutMilliseconds
        // The server's time limit is set so that it normally expires before the local timeout.
        var limit = timeval(tv_sec: Swift.max(1, Int(time / 1_000)), tv_usec: 0)
        var response: OpaquePointer?
        defer { ldap_msgfree(response) }
        let result = withCStrings(settings.attributes) { names in
            withTimeout(time + 500) {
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
                    &response
                )
            }
        }
        guard result == LDAP_SUCCESS || result == LDAP_SIZELIMIT_EXCEEDED && isSample else {
            throw failure(result)
        }
        return entries(in: response, settings.attributes)
    }

    /// Returns all entries below `base` that match `filter`, or throws if the result is incomplete.
    ///
    /// - Parameter time: The timeout for each page.
    func searchAll(
        _ filter: String,
        below base: String,
        attributes: [String],
        withinMilliseconds time: UInt64
    ) throws(LDAPFailure) -> [LDAPEntry] {
        var cookie = berval()
        defer { ldap_memfree(cookie.bv_val) }
        var found: [LDAPEntry] = []
        for _ in 0..<Self.pagesMax {
            var response: OpaquePointer?
            defer { ldap_msgfree(response) }
            var control: UnsafeMutablePointer<LDAPControl>?
            defer { ldap_control_free(control) }
            // The control is not critical: a server without paging returns all entries or an error.
            try check(ldap_create_page_control(handle, Self.pageSize, &cookie, 0, &control))
            var controls = [control, nil]
            let scope = Int32(warbler_ldap_subtree)
            let result = withCStrings(attributes) { names in
                withTimeout(time) {
                    ldap_search_ext_s(
                        handle,
                        base,
                        scope,
                        filter,
                        names,
                        0,
                        &controls,
                        nil,
                        nil,
                        0,
                        &response
                    )
                }
            }
            try check(result)
            found += entries(in: response, attributes)
            let next = try nextCookie(in: response)
            ldap_memfree(cookie.bv_val)
            cookie = next
            if cookie.bv_len == 0 { return found }
        }
        throw LDAPFailure(.other, "too many entries; use a more restrictive filter")
    }

    /// Returns the cookie for the next page (RFC 2696), which is empty after the last page. The
    /// caller frees its bytes.
    private func nextCookie(in response: OpaquePointer?) throws(LDAPFailure) -> berval {
        var controls: UnsafeMutablePointer<UnsafeMutablePointer<LDAPControl>?>?
        defer { ldap_controls_free(controls) }
        try check(ldap_parse_result(handle, response, nil, nil, nil, nil, &controls, 0))
        var (cookie, estimate) = (berval(), Int32(0))
        if let page = ldap_control_find(LDAP_CONTROL_PAGEDRESULTS, controls, nil) {
            try check(ldap_parse_pageresponse_control(handle, page, &estimate, &cookie))
        }
        return cookie
    }

    private func check(_ result: Int32) throws(LDAPFailure) {
        guard result == LDAP_SUCCESS else { throw failure(result) }
    }

    private func entries(in response: OpaquePointer?, _ attributes: [String]) -> [LDAPEntry] {
        var entries: [LDAPEntry] = []
        var next = ldap_first_entry(handle, response)
        while let entry = next {
            entries.append(read(entry, attributes))
            next = ldap_next_entry(handle, entry)
        }
        return entries
    }

    private func read(_ entry: OpaquePointer, _ attributes: [String]) -> LDAPEntry {
        let dn = ldap_get_dn(handle, entry)
        defer { ldap_memfree(dn) }
        var values: [ByteString: [[UInt8]]] = [:]
        for name in attributes {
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
        return LDAPEntry(dn: dn.map { String(cString: $0) } ?? "", values: values)
    }

    // MARK: Timeouts

    private func withTimeout(_ milliseconds: UInt64, _ body: () -> Int32) -> Int32 {
        let cancel = timers.schedule(afterMilliseconds: milliseconds) { [socket] in socket.abort() }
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
                .unreachable
            case LDAP_SIZELIMIT_EXCEEDED: .sizeLimitExceeded
            case LDAP_FILTER_ERROR: .badFilter
            case LDAP_NO_SUCH_OBJECT, LDAP_INSUFFICIENT_ACCESS, LDAP_INVALID_DN_SYNTAX: .noBase
            default: .other
            }
        return LDAPFailure(cause, errorMessage(result))
    }

    /// Describes an error with libldap's message and the server's diagnostic message.
    private func errorMessage(_ result: Int32) -> String {
        guard !socket.isAborted else { return "timed out" }
        var diagnosis: UnsafeMutablePointer<CChar>?
        ldap_get_option(handle, LDAP_OPT_DIAGNOSTIC_MESSAGE, &diagnosis)
        defer { ldap_memfree(diagnosis) }
        let general = String(cString: ldap_err2string(result))
        // For an untrusted certificate, libldap's diagnostic is only "(unknown error code)".
        guard let diagnosis, diagnosis.pointee != 0,
            UInt8(bitPattern: diagnosis.pointee) != UInt8(ascii: "(")
        else {
            return general
        }
        return "\(general): \(String(cString: diagnosis).prefix(200))"
    }
}
