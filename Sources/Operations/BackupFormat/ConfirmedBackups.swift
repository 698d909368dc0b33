package import Primitives
import Synchronization

/// The newest manifest that this node has seen of each backup target, and the time since which the
/// target has been failing. It serves only for reports, and is not stored.
package final class ConfirmedBackups: Sendable {
    /// The knowledge about one target.
    package struct State: Sendable {
        package var manifest: BackupManifest?
        package var failingSince: WallTime?
        /// The pending files. Unlike those in the manifest, they also change during an outage.
        package var files = BackupManifest.Files()
    }

    private let states = Mutex<[[UInt8]: State]>([:])

    package init() {}

    private func update<Result: Sendable>(
        _ id: [UInt8],
        _ keys: BackupKeys,
        _ body: (inout State) -> Result
    ) -> Result {
        // A manifest no longer counts once the key that signed it is known to be stolen.
        states.withLock { body(&$0[id + keys.anchor.bytes, default: State()]) }
    }

    /// Returns the state of the target with an ID.
    package func state(of id: [UInt8], keys: BackupKeys) -> State { update(id, keys) { $0 } }

    /// Records a manifest with a trusted signature. A newer one shows that the target works.
    package func record(_ manifest: BackupManifest, of id: [UInt8], keys: BackupKeys) {
        update(id, keys) { state in
            if let old = state.manifest, (old.term, old.number) >= (manifest.term, manifest.number)
            {
                return
            }
            state = State(manifest: manifest, files: manifest.files)
        }
    }

    /// Records that the target has failed since `time`, or with nil that it has just been read.
    package func setFailing(since time: WallTime?, of id: [UInt8], keys: BackupKeys) {
        update(id, keys) { state in
            let earlier = state.failingSince ?? .distantFuture
            state.failingSince = time.map { min($0, earlier) }
        }
    }

    /// Records the uploaded files that the target lacks now.
    package func setPending(_ files: BackupManifest.Files, of id: [UInt8], keys: BackupKeys) {
        update(id, keys) { $0.files = files }
    }

    /// Records another node's message. Throws if the manifest is invalid.
    package func receive(_ message: BackupConfirmation, keys: BackupKeys) throws {
        let manifest = try BackupManifest(message.signedManifest, signedBy: keys.trusted)
        record(manifest, of: message.targetID, keys: keys)
        setPending(message.files, of: message.targetID, keys: keys)
        if let time = message.failingSince {
            setFailing(since: time, of: message.targetID, keys: keys)
        }
    }
}
