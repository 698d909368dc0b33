#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The file descriptor limit of this process.
enum DescriptorLimit {
    /// Caps a connection limit at three quarters of the descriptor limit. The rest is reserved,
    /// because a process without descriptors cannot even write its log.
    static func connectionsMax(wanted: Int) -> Int {
        var limit = rlimit()
        #if canImport(Glibc)
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        #else
        let resource = RLIMIT_NOFILE
        #endif
        guard getrlimit(resource, &limit) == 0, limit.rlim_cur < UInt64(Int32.max) else {
            return wanted
        }
        return min(wanted, Int(limit.rlim_cur) / 4 * 3)
    }
}
