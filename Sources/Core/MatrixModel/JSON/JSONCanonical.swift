/// Encodes parsed JSON as Matrix canonical JSON, for hashing and signing.
extension JSONView {
    /// Returns the value as canonical JSON (Matrix appendices, "Canonical JSON").
    ///
    /// Keys are sorted by code point, white space is removed, escapes are minimal and numbers are
    /// integers within ±(2^53−1). `-0` becomes 0 and `1e10` becomes 10000000000, as in the
    /// specification's examples.
    ///
    /// - Parameter isStrict: False if the room version allows any number. Such numbers are written
    ///   so that other servers get the same bytes when they re-encode them.
    /// - Throws: `notCanonical` for any other number in strict mode.
    package func canonical(strict isStrict: Bool = true) throws(JSONError) -> [UInt8] {
        var output: [UInt8] = []
        output.reserveCapacity(rawBytes.count)
        try appendCanonical(to: &output, strict: isStrict)
        return output
    }

    package func appendCanonical(
        to output: inout [UInt8],
        strict isStrict: Bool = true
    ) throws(JSONError) {
        let writer = CanonicalWriter(tape: tape, isStrict: isStrict)
        try writer.write(index, to: &output)
    }

    /// Returns the object as canonical JSON without the given members, for hashing and signing.
    ///
    /// - Throws: `notAnObject` or `notCanonical`.
    package func canonical(omitting omitted: [StaticString]) throws(JSONError) -> [UInt8] {
        guard isObject else { throw .notAnObject }
        var output: [UInt8] = []
        output.reserveCapacity(rawBytes.count)
        try CanonicalWriter(tape: tape, isStrict: true).writeObject(index, to: &output) { key in
            !omitted.contains { JSONView(tape: tape, index: key).isString($0) }
        }
        return output
    }

    /// Whether `rawBytes` is known to be canonical. An object with an escaped key gives false even
    /// if it is canonical.
    package var isCanonical: Bool { node.flags.contains(.canonical) }
}

/// An encoder from a parsed tape to canonical JSON.
private struct CanonicalWriter {
    let tape: JSONTape
    let isStrict: Bool

    func write(_ index: Int, to output: inout [UInt8]) throws(JSONError) {
        let node = tape.nodes[index]
        if node.flags.contains(.canonical) {
            let quote = node.kind == .string ? 1 : 0
            copy(Int(node.start) - quote, Int(node.end) + quote, to: &output)
            return
        }
        switch node.kind {
        case .null, .bool: copy(Int(node.start), Int(node.end), to: &output)
        case .string: writeString(node, to: &output)
        case .number:
            if let value = tape.integer(of: node) {
                output.appendDecimal(value)
            } else if isStrict {
                throw .notCanonical(at: Int(node.start))
            } else if node.flags.contains(.float) {
                output.appendDouble(tape.double(of: node))
            } else {
                copy(Int(node.start), Int(node.end), to: &output)
            }
        case .array:
            output.append(UInt8(ascii: "["))
            var child = index + 1
            while child < Int(node.next) {
                if child > index + 1 { output.append(UInt8(ascii: ",")) }
                try write(child, to: &output)
                child = Int(tape.nodes[child].next)
            }
            output.append(UInt8(ascii: "]"))
        case .object: try writeObject(index, to: &output) { _ in true }
        }
    }

    func writeObject(
        _ index: Int,
        to output: inout [UInt8],
        keeping isKept: (Int) -> Bool
    ) throws(JSONError) {
        let node = tape.nodes[index]
        output.append(UInt8(ascii: "{"))
        var first = true
        if node.flags.contains(.sorted) {
            var key = index + 1
            while key < Int(node.next) {
                if isKept(key) { try writeMember(key, &first, to: &output) }
                key = Int(tape.nodes[key + 1].next)
            }
        } else {
            for key in sortedKeys(of: index, node) where isKept(key) {
                try writeMember(key, &first, to: &output)
            }
        }
        output.append(UInt8(ascii: "}"))
    }

    private func writeMember(
        _ key: Int,
        _ first: inout Bool,
        to output: inout [UInt8]
    ) throws(JSONError) {
        if !first { output.append(UInt8(ascii: ",")) }
        first = false
        try write(key, to: &output)
        output.append(UInt8(ascii: ":"))
        try write(key + 1, to: &output)
    }

    private func sortedKeys(of index: Int, _ node: JSONNode) -> [Int] {
        var keys: [Int] = []
        var escaped = false
        var key = index + 1
        while key < Int(node.next) {
            keys.append(key)
            escaped = escaped || tape.nodes[key].flags.contains(.escaped)
            key = Int(tape.nodes[key + 1].next)
        }
        guard escaped else {
            sort(&keys) { tape.precedes(tape.nodes[$0], tape.nodes[$1]) }
            return keys
        }
        return keys.map { key -> (text: [UInt8], key: Int) in
            (tape.text(of: tape.nodes[key]), key)
        }
        .sorted { $0.text.lexicographicallyPrecedes($1.text) }
        .map(\.key)
    }

    /// Uses insertion sort for small objects, which are the common case, because it does not
    /// allocate.
    private func sort(_ keys: inout [Int], by precedes: (Int, Int) -> Bool) {
        guard keys.count <= 12 else { return keys.sort(by: precedes) }
        for position in keys.indices.dropFirst() {
            let key = keys[position]
            var hole = position
            while hole > 0, precedes(key, keys[hole - 1]) {
                keys[hole] = keys[hole - 1]
                hole -= 1
            }
            keys[hole] = key
        }
    }

    private func writeString(_ node: JSONNode, to output: inout [UInt8]) {
        tape.text(of: node).withUnsafeBufferPointer { output.appendJSONString($0) }
    }

    @inline(__always)
    private func copy(_ start: Int, _ end: Int, to output: inout [UInt8]) {
        tape.bytes.withUnsafeBufferPointer {
            output.append(contentsOf: UnsafeBufferPointer(rebasing: $0[start..<end]))
        }
    }
}
