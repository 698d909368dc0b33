import NIOCore

/// A receive buffer allocator that keeps a small buffer per connection and uses temporary large
/// buffers during large uploads.
///
/// An adaptive allocator would let a connection keep its largest buffer through all later long
/// polls. This allocator requires `maxMessagesPerRead` to be 1, so that the channel retains only
/// its first buffer.
struct ReceiveBuffers: RecvByteBufferAllocator {
    private static let smallBytes = 1024
    private static let largeBytes = 32 * 1024

    private var isBusy = false

    func buffer(allocator: ByteBufferAllocator) -> ByteBuffer {
        allocator.buffer(capacity: isBusy ? Self.largeBytes : Self.smallBytes)
    }

    /// Returns true to make the channel allocate a new buffer instead of reusing its own.
    mutating func record(actualReadBytes: Int) -> Bool {
        isBusy = actualReadBytes >= Self.smallBytes
        return isBusy
    }
}
