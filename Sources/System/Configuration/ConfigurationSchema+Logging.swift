extension ConfigurationSchema {
    /// The settings of the `logging` section for the access log and for syslog.
    static let accessLogAndSyslog: [Setting<Configuration>] = [
        .flag(
            "logging.access_log",
            \.logging.hasAccessLog,
            """
            Whether to log every HTTP request with its time, client IP address, account, route
            template and status. These lines are personal data. They never contain a query string,
            a token or a room ID.
            """
        ),
        .optionalText(
            "logging.access_file",
            \.logging.accessFile,
            """
            The file to which the access log is appended. With null, its lines have the same
            destination as the other log messages. SIGHUP reopens the file.
            """
        ),
        .optionalText(
            "logging.syslog_host",
            \.logging.syslogHost,
            """
            The host name or IP address of a syslog receiver. The node then sends its log and its
            access log to the receiver over TLS (RFC 5425) instead of writing them locally. With
            null, syslog is not used. For the audit log, see `audit.syslog_host`.
            """,
            check: checkHost
        ),
        .integer(
            "logging.syslog_port",
            \.logging.syslogPort,
            1...65_535,
            "The TCP port of the syslog receiver."
        ),
        .optionalText(
            "logging.syslog_ca_file",
            \.logging.syslogAuthorityFile,
            """
            A PEM file with the certificate authorities (CAs) that verify the certificate of the
            syslog receiver. With null, the CAs of the operating system are used.
            """
        ),
        .optionalText(
            "logging.syslog_client_certificate_file",
            \.logging.syslogIdentityFile,
            """
            A PEM file with a client certificate and its private key, for a syslog receiver that
            requires mutual TLS. With null, no client certificate is sent.
            """
        ),
    ]
}
