/// A strictly ascending list of keys in one contiguous buffer. A search follows no pointers, and a
/// copy takes two block moves.
struct PackedKeys: Sendable {
    private var bytes: [UInt8] = []
    /// The end offset of each key.
    private var ends: [Int] = []

    var count: Int { ends.count }
    var byteCount: Int { bytes.count }

    /// Returns the position of the first key at or above `key`, and whether that key equals `key`.
    func find(_ key: UnsafeRawBufferPointer) -> (place: Int, isThere: Bool) {
        withKeys { keys in
            var low = 0
            var high = keys.ends.count
            while low < high {
                let middle = (low + high) / 2
                let order = KeyOrder.compare(keys[middle], key)
                if order == 0 { return (middle, true) }
                if order < 0 { low = middle + 1 } else { high = middle }
            }
            return (low, false)
        }
    }

    func withKey<Result>(_ place: Int, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        withKeys { body($0[place]) }
    }

    /// Calls `body` with a view of all keys, which is valid only during the call.
    func withKeys<Result>(_ body: (View) -> Result) -> Result {
        bytes.withUnsafeBytes { bytes in
            ends.withUnsafeBufferPointer { body(View(bytes: bytes, ends: $0)) }
        }
    }

    struct View {
        fileprivate let bytes: UnsafeRawBufferPointer
        fileprivate let ends: UnsafeBufferPointer<Int>

        subscript(place: Int) -> UnsafeRawBufferPointer {
            let start = place == 0 ? 0 : ends[place - 1]
            let first = bytes.baseAddress.map { $0 + start }
            return UnsafeRawBufferPointer(start: first, count: ends[place] - start)
        }
    }

    mutating func insert(_ key: UnsafeRawBufferPointer, at place: Int) {
        let start = place == 0 ? 0 : ends[place - 1]
        if place == ends.count {
            bytes.append(contentsOf: key)
            ends.append(bytes.count)
            return
        }
        bytes.insert(contentsOf: key, at: start)
        ends.insert(start, at: place)
        for later in place..<ends.count { ends[later] += key.count }
    }

    mutating func remove(_ places: Range<Int>) {
        guard let last = places.last else { return }
        let start = places.lowerBound == 0 ? 0 : ends[places.lowerBound - 1]
        let removed = ends[last] - start
        bytes.removeSubrange(start..<(start + removed))
        ends.removeSubrange(places)
        for later in places.lowerBound..<ends.count { ends[later] -= removed }
    }

    /// Removes and returns the keys from position `place` onwards.
    mutating func split(at place: Int) -> PackedKeys {
        var tail = PackedKeys()
        let start = place == 0 ? 0 : ends[place - 1]
        tail.bytes = Array(bytes[start...])
        tail.ends = ends[place...].map { $0 - start }
        bytes.removeSubrange(start...)
        ends.removeSubrange(place...)
        return tail
    }
}
