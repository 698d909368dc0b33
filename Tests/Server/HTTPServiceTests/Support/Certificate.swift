import Foundation
import Programs
import Testing

import HTTPService

/// A self-signed certificate for localhost in a folder of its own, made by the `openssl` command.
final class Certificate: Sendable {
    let folder: String

    init(name: String = "first") throws {
        let folder = NSTemporaryDirectory() + "/certificate-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        self.folder = folder
        try make(name)
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    var settings: TLSSettings {
        TLSSettings(
            certificateChainPath: folder + "/chain.pem",
            privateKeyPath: folder + "/key.pem"
        )
    }

    /// Replaces certificate and key by new ones with that common name.
    func make(_ name: String, days: Int = 3) throws {
        try run(
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-keyout",
            folder + "/key.pem",
            "-out",
            folder + "/chain.pem",
            "-days",
            String(days),
            "-subj",
            "/CN=\(name)"
        )
    }

    /// The same, but good for yesterday only.
    func makeExpired(_ name: String) throws {
        try make(name)
        try write("", to: "index.txt")
        try write("01\n", to: "serial")
        try write(
            """
            [ca]
            default_ca = d
            [d]
            database = \(folder)/index.txt
            serial = \(folder)/serial
            new_certs_dir = \(folder)
            default_md = sha256
            policy = p
            [p]
            commonName = supplied
            """,
            to: "ca.cnf"
        )
        let request = "openssl req -new -key key.pem -subj /CN=\(name) -out request.pem"
        let signing =
            "openssl ca -batch -config ca.cnf -selfsign -keyfile key.pem -in request.pem -notext"
            + " -startdate 20200101000000Z -enddate 20200102000000Z -out chain.pem"
        try run("sh", "-c", "cd '\(folder)' && \(request) && \(signing)")
    }

    func write(_ text: String, to file: String) throws {
        try text.write(toFile: folder + "/" + file, atomically: true, encoding: .utf8)
    }

    @discardableResult
    func run(_ arguments: String...) throws -> String {
        String(decoding: try Program(arguments).finish().output, as: UTF8.self)
    }

    static let hasOpenSSL = FileManager.default.isExecutableFile(atPath: "/usr/bin/openssl")
    static let hasCurl = FileManager.default.isExecutableFile(atPath: "/usr/bin/curl")
    static let missingOpenSSL: Comment = "openssl is not installed: run `apt-get install openssl`"
    static let missingCurl: Comment = "curl is not installed: run `apt-get install curl`"
}
