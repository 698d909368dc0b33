import Primitives
import Projections

extension KeysRewrapped {
    package var restoreRule: RestoreRule { .keepKeys }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        var erasure = try rows.erasure()
        for key in keys {
            if try rows.isDestroyed(key.id) {
                // The key was destroyed while this fact was in flight, so the log contains a copy
                // under the new epoch.
                erasure.destroyedUnder = max(erasure.destroyedUnder, epoch)
            } else {
                rows.putKey(key.id, wrapped: key.wrapped)
            }
        }
        for id in destroyed.joined() where try !rows.isDestroyed(id) {
            rows.put(rows.keys.wrappedKey(id), .empty)
        }
        if erasure.epoch == epoch {
            erasure.through = through
            erasure.isComplete = isLast
        }
        rows.put(rows.keys.keyErasure, erasure)
    }

    func check() throws(DecodeError) {
        guard destroyed.allSatisfy({ $0.upperBound - $0.lowerBound <= EntryBody.factsMax }) else {
            throw .invalid("invalid range of destroyed keys")
        }
    }
}

extension Projector {
    fileprivate func isDestroyed(_ keyID: UInt64) throws -> Bool {
        try self[keys.wrappedKey(keyID)]?.bytes.isEmpty == true
    }
}
