import CICU

extension [UInt8] {
    /// Returns the offset of the first occurrence of `part` at or after `start`, in linear time.
    func offset(of part: [UInt8], from start: Int = 0) -> Int? {
        let offset = withUnsafeBufferPointer {
            WICU_find($0.baseAddress?.advanced(by: start), count - start, part, part.count)
        }
        return offset < 0 ? nil : start + offset
    }
}
