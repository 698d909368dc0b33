extension Factors {
    /// Returns the status of a linked identity, or nil if none has been recorded.
    package func status(of identity: ExternalIdentity) -> IdentityStatus? {
        identityStatuses.first { $0.identity == identity }
    }
}
