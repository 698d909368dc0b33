package import Configuration
import Glibc
import NIOSSL
import Platform
import Primitives

/// Collects the inputs that come from this machine. It reads only metadata and small local files.
extension DoctorSnapshot {
    /// Collects the inputs that need no running node.
    ///
    /// - Parameters:
    ///   - configuration: The settings that name the files to examine.
    ///   - next: The settings that the node would read at its next start.
    ///   - nodeState: The reason for skipping the checks whose inputs the caller does not add.
    package init(
        configuration: Collected<Configuration>,
        next: Collected<Result<Configuration, ConfigurationErrors>>,
        nodeState: String
    ) {
        let missing = NotRun.skipped(nodeState)
        self.init(
            now: WallTime.now,
            configuration: configuration,
            nextConfiguration: next,
            dataDirectory: configuration.flatMap { Self.examine(directory: $0.data.directory) },
            mounts: kernelFile("/proc/self/mountinfo").map { MountTable($0) },
            plainSwapAreas: SwapAreas.unencrypted(),
            keyFiles: configuration.map { Self.examineKeyFiles(of: $0) },
            certificate: configuration.flatMap { Self.readCertificate(of: $0) },
            nodeProblems: .failure(missing),
            process: .failure(missing),
            servedCertificate: nil,
            accounts: .failure(missing),
            cluster: .failure(missing),
            backups: .failure(missing),
            mediaStore: .failure(missing),
            failingIntegrations: .failure(missing),
            smtpProblem: .failure(missing)
        )
    }

    /// Returns the identity and the limits of the calling process.
    package static func ownProcess() -> Collected<Process> {
        var files = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &files) == 0 else {
            return .failure(.cannotRead("the open file limit"))
        }
        return .success(Process(isRoot: geteuid() == 0, openFilesMax: UInt64(files.rlim_cur)))
    }

    private static func examine(directory: String) -> Collected<DataDirectory> {
        var (status, space) = (stat(), statvfs())
        guard let path = resolvedPath(directory), stat(path, &status) == 0,
            statvfs(path, &space) == 0
        else { return .failure(.cannotRead("the data directory \(directory)")) }
        let usedBlocks = space.f_blocks - min(space.f_bfree, space.f_blocks)
        return .success(
            DataDirectory(
                path: path,
                permissions: UInt32(status.st_mode & 0o777),
                device: UInt64(status.st_dev),
                freeBytes: UInt64(space.f_bavail) * UInt64(space.f_frsize),
                totalBytes: UInt64(usedBlocks + space.f_bavail) * UInt64(space.f_frsize)
            )
        )
    }

    private static func examineKeyFiles(of configuration: Configuration) -> [KeyFile] {
        func examine(_ path: String, isRootKey: Bool) -> KeyFile {
            var status = stat()
            let file = open(path, O_RDONLY | O_NOCTTY | O_NONBLOCK | O_CLOEXEC)
            defer { if file >= 0 { close(file) } }
            let isReadable = file >= 0 && fstat(file, &status) == 0
            return KeyFile(
                path: path,
                isRootKey: isRootKey,
                device: isReadable ? UInt64(status.st_dev) : nil,
                exposure: SecretFile.exposure(of: path)
            )
        }
        var files: [KeyFile] = []
        if configuration.keys.provider == .file {
            files.append(examine(configuration.keys.path, isRootKey: true))
        }
        if let path = configuration.listen.first(where: \.usesTLS)?.tlsKeyFile {
            files.append(examine(path, isRootKey: false))
        }
        return files
    }

    /// Returns whether the TLS listeners have a certificate that is not valid for a host.
    package static func certificate(of configuration: Configuration, lacks host: String) -> Bool {
        (try? readCertificate(of: configuration).get())?.covers(host) == false
    }

    private static func readCertificate(of configuration: Configuration) -> Collected<Certificate> {
        guard let path = configuration.listen.first(where: \.usesTLS)?.tlsCertificateFile else {
            return .failure(.notApplicable("No listener of this node uses TLS."))
        }
        guard let leaf = (try? NIOSSLCertificate.fromPEMFile(path))?.first else {
            return .success(.unreadable(path: path))
        }
        let names = Array(leaf._subjectAlternativeNames())
        return .success(
            .readable(
                Validity(beginSeconds: leaf.notValidBefore, endSeconds: leaf.notValidAfter),
                hostNames: names.filter { $0.nameType == .dnsName }
                    .map { String(decoding: $0.contents, as: UTF8.self) },
                addresses: names.filter { $0.nameType == .ipAddress }
                    .compactMap { IPAddress(bytes: Array($0.contents)) }
            )
        )
    }
}

extension NotRun {
    /// Describes the system call that has just failed.
    static func cannotRead(_ what: String) -> NotRun {
        let cause = String(cString: strerror(errno))
        return .skipped("Cannot read \(what): \(cause).")
    }
}

/// Returns the text of a file under `/proc` or `/sys`, which may have at most 4 MiB.
func kernelFile(_ path: String) -> Collected<String> {
    guard let file = fopen(path, "re") else { return .failure(.cannotRead(path)) }
    defer { fclose(file) }
    var text: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 4_096)
    while text.count <= 4 << 20 {
        let count = fread(&buffer, 1, buffer.count, file)
        guard ferror(file) == 0 else { return .failure(.cannotRead(path)) }
        guard count > 0 else { return .success(String(decoding: text, as: UTF8.self)) }
        text += buffer[..<Int(count)]
    }
    return .failure(.skipped("Cannot read \(path): the file is too large."))
}
