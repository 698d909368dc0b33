import Platform

/// The use and the upkeep of the parity files in a target.
extension BackupTarget {
    /// The names of the damaged files that this value has rebuilt in memory, in order.
    package var rebuiltFiles: [String] { rebuiltNames.withLock { $0.sorted() } }

    /// Rebuilds a damaged or missing file in memory. Returns nil if its parity does not suffice.
    ///
    /// - Parameter verify: Returns nil unless the rebuilt contents are the genuine ones.
    func rebuild<Value>(
        _ name: String,
        bytesMax: Int,
        verify: ([UInt8]) throws -> Value?
    ) throws -> Value? {
        let parityBytesMax = Parity.bytesMax(for: bytesMax)
        let parity = try remains(of: name + Parity.suffix, upTo: parityBytesMax)
        let rebuilt = try Parity.rebuild(with: parity, bytesMax: bytesMax) {
            try remains(of: name, upTo: $0)
        }
        guard let value = try rebuilt.flatMap(verify) else { return nil }
        rebuiltNames.withLock { _ = $0.insert(name) }
        return value
    }

    /// Stores the parity of a file unless the target has it. Returns its name if it was corrupt.
    ///
    /// - Parameter id: The ID that the target must have before anything is written.
    func ensureParity(_ parity: [UInt8], of name: String, id: [UInt8]) throws -> [String] {
        let stored = try remains(of: name + Parity.suffix, upTo: parity.count)
        guard stored != parity else { return [] }
        try check(id: id)
        try storage.write(parity, as: name + Parity.suffix)
        // The files of earlier releases have no parity, which is no damage.
        return stored.isEmpty ? [] : [name + Parity.suffix]
    }

    /// Returns the start of a file, as far as it exists and is readable.
    private func remains(of name: String, upTo count: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        do {
            // Damage can also lengthen a file.
            var file = try storage.open(name, bytesMax: count + Parity.objectCopyBytesMax)
            while case let chunk = try file.read(min(count - bytes.count, 1 << 20)), !chunk.isEmpty
            {
                bytes += chunk
            }
        } catch let error as SystemFailure where error.isTimeout {
            throw StorageError(message: "\(error)")
        } catch is MissingFile, is SystemFailure, ArchiveError.corrupt {}
        return bytes
    }
}
