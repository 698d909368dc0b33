import Glibc

/// The standard process metrics, such as memory, CPU time and open files.
extension Metrics {
    /// Registers the build information and the standard process metrics.
    package func registerProcess(version: String) {
        gauge(.buildInfo, version).set(1)
        gauge(.startTime).set(Double(time(nil)))
        gauge(.residentBytes) { Double(ProcessUsage.residentBytes) }
        counter(.cpuSeconds) { ProcessUsage.cpuSeconds }
        gauge(.openFiles) { Double(ProcessUsage.openFiles) }
        gauge(.openFilesMax) { Double(sysconf(Int32(_SC_OPEN_MAX))) }
    }
}

/// The resource usage of this process, as reported by the kernel.
package enum ProcessUsage {
    /// The resident memory in bytes, or 0 if `/proc` is unavailable.
    package static var residentBytes: Int {
        guard let file = fopen("/proc/self/statm", "r") else { return 0 }
        defer { fclose(file) }
        var line = [CChar](repeating: 0, count: 256)
        guard fgets(&line, Int32(line.count), file) != nil else { return 0 }
        let bytes = line.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
        let words = String(decoding: bytes, as: UTF8.self).split(separator: " ")
        guard words.count > 1, let pages = Int(words[1]) else { return 0 }
        return pages * sysconf(Int32(_SC_PAGESIZE))
    }

    package static var cpuSeconds: Double {
        var usage = rusage()
        getrusage(RUSAGE_SELF.rawValue, &usage)
        return Double(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec)
            + Double(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6
    }

    package static var openFiles: Int {
        // Since Linux 6.2, the size is the count. Listing takes milliseconds with many connections.
        var status = stat()
        if stat("/proc/self/fd", &status) == 0, status.st_size > 0 { return status.st_size }
        guard let directory = opendir("/proc/self/fd") else { return 0 }
        defer { closedir(directory) }
        var count = 0
        while readdir(directory) != nil { count += 1 }
        // The listing includes ".", ".." and the descriptor of the open directory.
        return max(0, count - 3)
    }
}
