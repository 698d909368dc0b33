import Encryption
import Primitives

/// The reading of key objects outside the main sequence of a restore.
extension BackupReader {
    /// Calls `body` for each key of an object.
    func readKeys(_ object: BackupObject, _ body: (SnapshotKey) -> Void) throws {
        var frames = try get(object).frames
        defer { for index in frames.indices { Cipher.wipe(&frames[index]) } }
        for frame in frames {
            if case .keys(let keys) = try SnapshotItem(frame) { keys.forEach(body) }
        }
    }

    /// Returns the destroyed keys that the key chains which were replaced after `time` contain. It
    /// reads all these chains, because a key may have been created and destroyed between two
    /// replacements.
    func oldKeys(of time: WallTime, among destroyed: Set<UInt64>) throws -> [UInt64: SnapshotKey] {
        var found: [UInt64: SnapshotKey] = [:]
        let objects = last.replacedKeys.filter { $0.at > time }.flatMap(\.chain.objects)
        for object in target.downloading(objects) {
            do {
                try readKeys(object) {
                    if $0.live != nil, destroyed.contains($0.id) { found[$0.id] = $0 }
                }
            } catch is DamagedObject where tolerance == .dataLoss || last.check.isLost(object) {
                // Other key sets normally have the same keys, and the restore lists what it
                // revives.
                continue
            }
        }
        return found
    }

    /// Collects the keys from the intact objects of the newest key set and, if necessary, of older
    /// sets. Returns nil if the newest set is intact.
    mutating func salvageKeys() throws -> [SnapshotKey]? {
        var (found, causes) = ([UInt64: SnapshotKey](), [String]())
        var (result, isComplete) = (BackupLoss.Keys(), false)
        var newestIDs: Set<UInt64>?
        for chain in [last.keys] + last.replacedKeys.reversed().map(\.chain) where !isComplete {
            result.usesOlderSet = newestIDs != nil
            for object in target.downloading(chain.objects) {
                do {
                    try readKeys(object) { if found[$0.id] == nil { found[$0.id] = $0 } }
                    // The first object of a chain is the complete set.
                    if object.number == chain.first { isComplete = true }
                } catch let damage as DamagedObject { causes.append(damage.description) }
            }
            newestIDs = newestIDs ?? Set(found.keys)
        }
        guard let cause = causes.first else { return nil }
        guard isComplete else {
            throw ArchiveError.corrupt("\(cause). The backup has no older key set that is intact")
        }
        if let erased = try target.erasedKeys(of: last, signedBy: credentials.signer) {
            for (id, key) in found where key.live != nil && erased.contains(id) {
                found[id] = SnapshotKey(id: id, live: nil)
                result.erasedSince?.insert(id)
            }
        } else if result.usesOlderSet {
            result.erasedSince = nil
        }
        result.known = Set(found.keys)
        let expected = last.writerSummary.keys
        result.missingCount = expected - min(expected, UInt64(found.count))
        loss.causes += causes
        loss.keys = result
        return found.values.sorted { $0.id < $1.id }
    }
}
