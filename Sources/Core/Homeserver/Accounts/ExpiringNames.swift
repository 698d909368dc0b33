package import Primitives

extension [ExpiringName] {
    package func contains(_ name: [UInt8]) -> Bool { contains { $0.name == name } }

    /// Returns the entries that have not expired at `now`.
    package func unexpired(at now: WallTime) -> Self { filter { $0.expiresAt > now } }
}
