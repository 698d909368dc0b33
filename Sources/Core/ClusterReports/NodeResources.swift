import Primitives

/// The resource usage in a node's report. A value is nil until the node has measured it.
package struct NodeResources: Sendable, Hashable {
    /// The CPU usage of the process since the previous report, in thousandths of one core.
    package var cpuPermille: Int64?
    /// The resident memory of the process.
    package var residentBytes: Int64?
    /// The recent duration of a sync of the Raft log.
    package var diskLatencyMicroseconds: Int64?
    /// The growth of the used disk space, which is negative if space is being freed.
    package var storageGrowthBytesPerDay: Int64?

    package init() {}

    func encode(into writer: inout ByteWriter) {
        for value in [
            cpuPermille, residentBytes, diskLatencyMicroseconds, storageGrowthBytesPerDay,
        ] {
            writer.bool(value != nil)
            if let value { writer.u64(UInt64(bitPattern: value)) }
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        func next() throws(DecodeError) -> Int64? {
            try reader.bool() ? Int64(bitPattern: reader.u64()) : nil
        }
        cpuPermille = try next()
        residentBytes = try next()
        diskLatencyMicroseconds = try next()
        storageGrowthBytesPerDay = try next()
    }
}
