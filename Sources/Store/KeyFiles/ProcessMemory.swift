import CCipher

/// Protection for the process memory, which contains keys.
package enum ProcessMemory {
    /// Disables core dumps and tracing by unprivileged users, and returns whether that succeeded.
    @discardableResult
    package static func forbidDumps() -> Bool { warbler_forbid_dumps() == 1 }
}
