import Glibc

/// A descriptor that was received from another process. It is closed when it is released.
final class PassedFile {
    let descriptor: Int32

    init(adopting descriptor: Int32) { self.descriptor = descriptor }
    deinit { close(descriptor) }
}

/// A control message that carries exactly one descriptor (`SCM_RIGHTS`, see unix(7)). The kernel
/// closes any further descriptors that a peer sends, because they do not fit.
struct DescriptorMessage {
    private var header = cmsghdr()
    private(set) var descriptor: Int32

    init(_ descriptor: Int32) {
        self.descriptor = descriptor
        header.cmsg_len = MemoryLayout<Self>.size
        header.cmsg_level = SOL_SOCKET
        header.cmsg_type = Int32(SCM_RIGHTS)
    }

    /// Calls `body` with a header for `sendmsg` or `recvmsg` that refers to this control message
    /// and to the bytes from `start` on.
    mutating func withHeader(
        for bytes: inout [UInt8],
        from start: Int,
        _ body: (inout msghdr) -> Int
    ) -> Int {
        withUnsafeMutableBytes(of: &self) { control in
            bytes.withUnsafeMutableBytes { data in
                var vector = iovec(iov_base: data.baseAddress! + start, iov_len: data.count - start)
                return withUnsafeMutablePointer(to: &vector) { vector in
                    var header = msghdr()
                    (header.msg_iov, header.msg_iovlen) = (vector, 1)
                    (header.msg_control, header.msg_controllen) = (
                        control.baseAddress, control.count
                    )
                    return body(&header)
                }
            }
        }
    }
}
