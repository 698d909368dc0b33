import Primitives

/// Validates a server name: a DNS name, an IPv4 address or a bracketed IPv6 address, with an
/// optional port. The limit of 230 bytes leaves room for a user ID within 255 bytes.
func checkServerName(_ name: String) throws(SettingProblem) {
    guard name.utf8.count <= 230 else {
        throw SettingProblem(message: "must not be longer than 230 bytes")
    }
    // Matrix has its own grammar for names, which differs from `HostAndPort.isWellFormed`.
    guard let host = HostAndPort.parse(name)?.host, name.hasPrefix(HostAndPort.bracketed(host)),
        IPAddress(host) != nil
            || host.allSatisfy({ $0.isLetter || $0.isNumber || ".-".contains($0) })
    else {
        throw SettingProblem(
            message:
                "must be a host name such as example.org, with an optional port, not \"\(name)\""
        )
    }
}

func checkHost(_ host: String) throws(SettingProblem) {
    guard !HostAndPort.isWellFormed(host) else { return }
    throw SettingProblem(
        message: "must be a host name or an IP address, without a scheme, a port or brackets"
    )
}

/// Validates an HTTP URL. The message omits the value, which may be a secret.
func checkURL(_ url: String) throws(SettingProblem) {
    guard NetworkURL(url) == nil else { return }
    throw SettingProblem(
        message: "must be an ASCII URL of the form http[s]://HOST[:PORT]/PATH, without a user "
            + "name, a password or a fragment"
    )
}

func checkBaseURL(_ url: String) throws(SettingProblem) {
    guard NetworkURL(base: url) == nil || url.hasSuffix("/") else { return }
    throw SettingProblem(
        message: "must be a URL such as https://chat.example.org, without a user name, a query "
            + "or a trailing slash. Write an international host name in Punycode (xn--)."
    )
}

/// Validates a URI by RFC 7064 and RFC 7065. One invalid URI makes a browser refuse every call.
func checkTURNURI(_ uri: String) throws(SettingProblem) {
    let scheme = uri.prefix { $0 != ":" }
    let authority = uri[scheme.endIndex...].dropFirst().prefix { $0 != "?" }
    guard ["turn", "turns", "stun", "stuns"].contains(scheme),
        HostAndPort.parse(authority: String(authority)) != nil,
        ["", "?transport=udp", "?transport=tcp"].contains(uri[authority.endIndex...])
    else {
        throw SettingProblem(
            message: "must list URIs such as turn:HOST:3478?transport=udp, without slashes"
        )
    }
}
