/// The arguments of `email.test`.
package struct EmailTestRequest: Codable, Sendable {
    package let address: String

    package init(address: String) { self.address = address }
}

/// The result of `email.test`.
package struct EmailTestResponse: Codable, Sendable {
    /// The address for which the SMTP server has accepted the message.
    package let sentTo: String

    package init(sentTo: String) { self.sentTo = sentTo }
}
