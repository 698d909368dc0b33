package import MatrixModel

/// Support for optimistic concurrency: the conflict error and the encoding of the row version that
/// a command expects.
extension MatrixError {
    /// The error for an optimistic concurrency conflict: the data on which a command was based has
    /// changed. The caller can safely read the data again and retry.
    ///
    /// Callers recognise this error by its value, also across releases, so the value must not
    /// change.
    package static let changedMeanwhile = MatrixError(
        .unknown,
        "Another request changed this data at the same time. Try again.",
        status: 409
    )
}
