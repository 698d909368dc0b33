package import Encryption
internal import Glibc
internal import Platform
internal import Primitives
import Primitives

/// The source of a root key. Warbler never stores the root key itself.
///
/// Each source supplies 64 hexadecimal digits, Base64 or 32 raw bytes. White space around text is
/// ignored.
package enum RootKeySource: Sendable, Equatable {
    /// A file that passes the check of `SecretFile`, preferably on a different file system from the
    /// data.
    case file(path: String)
    /// The output of a program, run without a shell. Its environment contains only `PATH` and the
    /// variables named in `passing`.
    case command([String], passing: [String] = [])
    /// An environment variable, which is removed after it is read.
    case environment(variable: String)
}

/// A loaded root key, with any warnings about its source.
package struct RootKey: Sendable {
    package let secret: SecretKey
    /// Risks that do not stop the server, each with its code.
    package let warnings: [KeyError]

    package init(secret: SecretKey, warnings: [KeyError]) {
        self.secret = secret
        self.warnings = warnings
    }
}

/// The requirements for loading a root key.
package struct RootKeyPolicy: Sendable {
    /// The directory the key protects.
    package var dataDirectory: String
    /// Refuse, instead of warning about, a key on the same file system as the data.
    package var requiresSeparateDevice = false
    /// How long a command may take, in seconds.
    package var commandSeconds = 10

    package init(dataDirectory: String) { self.dataDirectory = dataDirectory }
}

extension RootKeySource {
    /// Loads the root key without retrying.
    ///
    /// - Throws: `E-KEY-UNREADABLE` if the key is missing or invalid, `E-KEY-PERMISSIONS` if other
    ///   users can read it, `E-KEY-SAME-FILESYSTEM` if it shares the data's file system against the
    ///   policy, or `E-KEY-PROVIDER` if its provider fails.
    package func load(_ policy: RootKeyPolicy) throws(KeyError) -> RootKey {
        switch self {
        case .file(let path): try RootKeySource.loadFile(path, policy)
        case .command(let arguments, let passing):
            try RootKeySource.loadCommand(arguments, passing, policy)
        case .environment(let variable): try RootKeySource.loadEnvironment(variable)
        }
    }

    /// Loads the root key, retrying for `limitSeconds` while its provider is unreachable.
    package func load(
        _ policy: RootKeyPolicy,
        retryingFor limitSeconds: Int
    ) throws(KeyError) -> RootKey {
        var backoffSeconds = Backoff(from: 1, to: 30)
        var waited: UInt32 = 0
        while true {
            do throws(KeyError) {
                return try load(policy)
            } catch {
                guard error.code == .keyProvider, waited < UInt32(limitSeconds) else {
                    throw error
                }
                let pause = UInt32(backoffSeconds.next())
                _ = sleep(pause)
                waited += pause
            }
        }
    }

    private static func loadFile(
        _ path: String,
        _ policy: RootKeyPolicy
    ) throws(KeyError) -> RootKey {
        var bytes: [UInt8]
        let status: stat
        do throws(SystemFailure) {
            let file = try OpenFile(path, O_RDONLY | O_NOCTTY | O_NONBLOCK)
            status = try file.status()
            guard status.st_mode & S_IFMT == S_IFREG else {
                throw SystemFailure("open", path, code: EINVAL)
            }
            bytes = try file.readAll(limit: 4_096)
        } catch {
            throw KeyError(
                .keyUnreadable,
                "Cannot read the root key: \(error)",
                remedy: "Check that `keys.path` names the key file and that warblerd can read it"
            )
        }
        defer { Cipher.wipe(&bytes) }
        if let exposure = SecretFile.exposure(of: path) {
            throw KeyError(
                .keyPermissions,
                "The root key \(path) is accessible to other users: \(exposure)",
                remedy: SecretFile.remedy(for: path)
                    + ". Check whether another user could have copied the key"
            )
        }
        guard status.st_uid == geteuid() || status.st_uid == 0 else {
            throw KeyError(
                .keyPermissions,
                "The root key \(path) is owned by another user (UID \(status.st_uid))",
                remedy: "Change its owner to the user that runs warblerd"
            )
        }
        var warnings: [KeyError] = []
        if Files.device(of: policy.dataDirectory) == status.st_dev {
            let sameDeviceError = KeyError(
                .keySameFilesystem,
                "The root key \(path) is on the same file system as the data, so a stolen "
                    + "disk can be decrypted",
                remedy: "Move the key to another disk, or set `keys.provider` to `exec` or `env`"
            )
            if policy.requiresSeparateDevice { throw sameDeviceError }
            warnings.append(sameDeviceError)
        }
        return RootKey(secret: try parse(bytes, from: path), warnings: warnings)
    }

    private static func loadEnvironment(_ variable: String) throws(KeyError) -> RootKey {
        guard let value = getenv(variable) else {
            throw KeyError(
                .keyUnreadable,
                "Cannot read the root key, because the environment variable \(variable) is not set",
                remedy: "Set the variable, or correct `keys.variable`"
            )
        }
        var bytes = Array(UnsafeRawBufferPointer(start: value, count: strlen(value)))
        defer { Cipher.wipe(&bytes) }
        let secret = try parse(bytes, from: "the environment variable \(variable)")
        // The value is zeroed as well as unset, so that child processes cannot inherit it.
        memset(value, 0, strlen(value))
        unsetenv(variable)
        return RootKey(secret: secret, warnings: [])
    }

    private static func loadCommand(
        _ arguments: [String],
        _ passing: [String],
        _ policy: RootKeyPolicy
    ) throws(KeyError) -> RootKey {
        var environment = ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]
        for name in passing {
            if let value = getenv(name) { environment.append("\(name)=\(String(cString: value))") }
        }
        var bytes: [UInt8]
        do throws(CommandFailure) {
            bytes = try Command.output(
                of: arguments,
                environment: environment,
                seconds: policy.commandSeconds,
                limit: 4_096
            )
        } catch {
            throw KeyError(
                .keyProvider,
                "The root key command failed: \(error.description)",
                remedy: "Test `keys.command` manually as the user that runs warblerd"
            )
        }
        defer { Cipher.wipe(&bytes) }
        return RootKey(secret: try parse(bytes, from: "the output of `keys.command`"), warnings: [])
    }

    private static func parse(_ bytes: [UInt8], from origin: String) throws(KeyError) -> SecretKey {
        guard let key = RootKeyText.key(in: bytes) else {
            throw KeyError(
                .keyUnreadable,
                "The root key in \(origin) is not valid. A root key is 32 bytes in raw, "
                    + "hexadecimal or Base64 form",
                remedy:
                    "Provide the original key. For a new server, generate one with `openssl rand -hex 32`"
            )
        }
        return key
    }
}

/// The text forms of a root key.
package enum RootKeyText {
    /// Returns 64 hexadecimal digits and a newline.
    package static func encode(_ key: [UInt8]) -> [UInt8] {
        var text: [UInt8] = []
        // One allocation, because a buffer that an array outgrows is not wiped.
        text.reserveCapacity(key.count * 2 + 1)
        hexadecimal(key, into: &text)
        text.append(UInt8(ascii: "\n"))
        return text
    }

    /// Returns the root key in any of its forms, or nil if `bytes` is not a root key.
    package static func key(in bytes: [UInt8]) -> SecretKey? {
        guard var key = decode(bytes) else { return nil }
        defer { Cipher.wipe(&key) }
        return SecretKey(key)
    }

    private static func decode(_ bytes: [UInt8]) -> [UInt8]? {
        if bytes.count == SecretKey.count { return bytes }
        // A `String` cannot be wiped, so `String(textFile:)` is not used.
        let bytes = bytes.dropFirst(bytes.starts(with: "\u{FEFF}".utf8) ? 3 : 0)
        let isSpace: (UInt8) -> Bool = { $0 == 0x20 || ($0 >= 0x09 && $0 <= 0x0D) }
        guard let start = bytes.firstIndex(where: { !isSpace($0) }),
            let end = bytes.lastIndex(where: { !isSpace($0) })
        else { return nil }
        let text = bytes[start...end]
        let key = text.count == 64 ? hexadecimalBytes(text, allowsUppercase: true) : base64(text)
        return key?.count == SecretKey.count ? key : nil
    }

    /// Decodes standard Base64, ignoring `=` at any position.
    private static func base64(_ text: ArraySlice<UInt8>) -> [UInt8]? {
        var unpadded: [UInt8] = []
        unpadded.reserveCapacity(text.count)
        defer { Cipher.wipe(&unpadded) }
        for byte in text where byte != UInt8(ascii: "=") { unpadded.append(byte) }
        return Base64.decode(unpadded)
    }
}

extension RootKeySource {
    /// Writes a new root key to a file that only its owner can read. Never replaces an existing
    /// file.
    package static func createFile(at path: String) throws(KeyError) {
        var key = Entropy.bytes(SecretKey.count)
        var text = RootKeyText.encode(key)
        defer {
            Cipher.wipe(&key)
            Cipher.wipe(&text)
        }
        do throws(SystemFailure) {
            try Files.create(path, text, replacing: false)
            try Files.syncDirectory(Files.parent(of: path))
        } catch {
            throw KeyError(
                .keyUnreadable,
                "Cannot write the root key: \(error)",
                remedy: "Specify a new file in an existing directory"
            )
        }
    }
}
