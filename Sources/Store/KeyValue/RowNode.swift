/// A node of the B-tree in `SortedRows`: a leaf with rows, or a branch whose children have equal
/// height.
///
/// Trees share nodes, so only a node's sole owner may change it. `makeUnique` ensures this with a
/// shallow copy.
final class RowNode: @unchecked Sendable {
    // The unchecked `Sendable` conformance is safe because a shared node is never changed.

    /// The maximum number of keys. More would make copy-on-write more expensive, and fewer would
    /// make the tree taller.
    private static let keysMax = 64

    /// The keys of a leaf, or the separators of a branch. Child `n` holds the keys from separator
    /// `n` up to the next separator, and the first child also holds all smaller keys.
    private var keys: PackedKeys
    private var values: [[UInt8]]
    private var children: [RowNode]

    private init(keys: PackedKeys, values: [[UInt8]], children: [RowNode]) {
        self.keys = keys
        self.values = values
        self.children = children
    }

    convenience init() { self.init(keys: PackedKeys(), values: [], children: []) }

    /// Creates a new root above a node and the sibling that was split from it.
    convenience init(above left: RowNode, _ right: RowNode) {
        var keys = PackedKeys()
        left.keys.withKey(0) { keys.insert($0, at: 0) }
        right.keys.withKey(0) { keys.insert($0, at: 1) }
        self.init(keys: keys, values: [], children: [left, right])
    }

    static func makeUnique(_ node: inout RowNode) {
        guard !isKnownUniquelyReferenced(&node) else { return }
        node = RowNode(keys: node.keys, values: node.values, children: node.children)
    }

    var isEmpty: Bool { keys.count == 0 }
    /// The child of a branch that has only one and is therefore redundant.
    var onlyChild: RowNode? { children.count == 1 ? children[0] : nil }

    // MARK: reading

    func value(_ key: UnsafeRawBufferPointer) -> [UInt8]? {
        var node = self
        while !node.children.isEmpty { node = node.children[node.child(for: key)] }
        let (place, isThere) = node.keys.find(key)
        return isThere ? node.values[place] : nil
    }

    /// Visits the rows with lower ≤ key < upper, where nil means unbounded. Returns false if `body`
    /// stopped the scan.
    func scan(
        from lower: UnsafeRawBufferPointer?,
        to upper: UnsafeRawBufferPointer?,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) -> Bool {
        guard children.isEmpty else {
            let first = lower.map { child(for: $0) } ?? 0
            let last = upper.map { child(for: $0) } ?? children.count - 1
            guard first <= last else { return true }
            for step in 0...(last - first) {
                let place = reverse ? last - step : first + step
                let child = children[place]
                let isInside = child.scan(
                    from: place == first ? lower : nil,
                    to: place == last ? upper : nil,
                    reverse: reverse,
                    body
                )
                guard isInside else { return false }
            }
            return true
        }
        let first = lower.map { keys.find($0).place } ?? 0
        let end = upper.map { keys.find($0).place } ?? keys.count
        guard first < end else { return true }
        // Copy the properties so that none is being accessed while `body` runs. The compiler can
        // then omit run-time exclusivity checks on them everywhere.
        let (packed, values) = (keys, values)
        return packed.withKeys { keys in
            for step in 0..<(end - first) {
                let place = reverse ? end - 1 - step : first + step
                guard values[place].withUnsafeBytes({ body(keys[place], $0) }) else { return false }
            }
            return true
        }
    }

    /// Returns a random key.
    ///
    /// - Parameter draw: Returns a random number below its argument.
    func anyKey(_ draw: (Int) -> Int) -> [UInt8]? {
        guard !isEmpty else { return nil }
        let place = draw(keys.count)
        return children.isEmpty ? keys.withKey(place) { Array($0) } : children[place].anyKey(draw)
    }

    func forEachLeaf(_ body: (PackedKeys, [[UInt8]]) -> Void) {
        let (keys, values, children) = (keys, values, children)
        if children.isEmpty { body(keys, values) }
        for child in children { child.forEachLeaf(body) }
    }

    // MARK: changing what one owns

    /// Inserts or replaces a row. Returns the new right sibling if the node was split.
    func put(_ key: UnsafeRawBufferPointer, _ value: [UInt8]) -> RowNode? {
        guard children.isEmpty else {
            let place = child(for: key)
            Self.makeUnique(&children[place])
            guard let right = children[place].put(key, value) else { return nil }
            right.keys.withKey(0) { keys.insert($0, at: place + 1) }
            children.insert(right, at: place + 1)
            return splitIfFull(grewAt: place + 1)
        }
        let (place, isThere) = keys.find(key)
        if isThere {
            values[place] = value
            return nil
        }
        keys.insert(key, at: place)
        values.insert(value, at: place)
        return splitIfFull(grewAt: place)
    }

    private func splitIfFull(grewAt place: Int) -> RowNode? {
        guard keys.count > Self.keysMax else { return nil }
        // A node that grows at its end holds a log. Leave it full, because nothing will be inserted
        // into it again.
        let cut = place == keys.count - 1 ? place : keys.count / 2
        let right = RowNode(keys: keys.split(at: cut), values: [], children: [])
        if children.isEmpty {
            right.values = Array(values[cut...])
            values.removeSubrange(cut...)
        } else {
            right.children = Array(children[cut...])
            children.removeSubrange(cut...)
        }
        return right
    }

    /// Removes `key`, which must exist.
    func remove(_ key: UnsafeRawBufferPointer) {
        if children.isEmpty {
            let place = keys.find(key).place
            keys.remove(place..<(place + 1))
            values.remove(at: place)
        } else {
            let place = child(for: key)
            Self.makeUnique(&children[place])
            children[place].remove(key)
            guard children[place].isEmpty else { return }
            keys.remove(place..<(place + 1))
            children.remove(at: place)
        }
    }

    /// Removes the rows with lower ≤ key < upper. Empty nodes are removed, but underfull nodes are
    /// not merged.
    func remove(from lower: UnsafeRawBufferPointer, to upper: UnsafeRawBufferPointer) {
        guard children.isEmpty else {
            let first = child(for: lower)
            let last = child(for: upper)
            for place in first == last ? [first] : [first, last] {
                Self.makeUnique(&children[place])
                children[place].remove(from: lower, to: upper)
            }
            // The children between these two are removed entirely.
            let start = children[first].isEmpty ? first : first + 1
            let end = children[last].isEmpty ? last + 1 : last
            guard start < end else { return }
            keys.remove(start..<end)
            children.removeSubrange(start..<end)
            return
        }
        let range = keys.find(lower).place..<keys.find(upper).place
        keys.remove(range)
        values.removeSubrange(range)
    }

    /// Returns the position of the child that would contain `key`.
    private func child(for key: UnsafeRawBufferPointer) -> Int {
        let (place, isThere) = keys.find(key)
        return isThere ? place : max(0, place - 1)
    }
}
