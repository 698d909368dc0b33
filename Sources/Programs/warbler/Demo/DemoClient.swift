import Egress
import AdminProtocol
import Encryption
import MatrixModel
import Platform
import Primitives

/// A blocking client for the Matrix API and the login page of the nodes on this machine.
struct DemoClient: Sendable {
    /// A response with a status other than 200.
    struct Refusal: Error, CustomStringConvertible {
        let description: String
        /// Whether repeating the request cannot succeed.
        let isPermanent: Bool
    }

    private let client = EgressClient(EgressClient.Settings())

    private func exchange(
        _ method: EgressRequest.Method,
        _ path: String,
        port: UInt16,
        headers: [(name: String, value: String)]
    ) throws -> EgressResponse {
        guard let url = NetworkURL("http://127.0.0.1:\(port)/_matrix/client/\(path)") else {
            throw SetupError("Cannot form a URL for the node on port \(port).")
        }
        var request = EgressRequest(method, url)
        request.headers = headers
        request.allowsPrivateAddress = true
        request.timeoutMilliseconds = 30_000
        request.responseBytesMax = 64 << 20
        return try blocking { [request] in try await client.call(request) }
    }

    // MARK: Matrix API

    private func call(
        _ method: EgressRequest.Method,
        _ path: String,
        port: UInt16,
        token: String?
    ) throws -> JSONValue {
        let headers = token.map { [(name: "Authorization", value: "Bearer " + $0)] } ?? []
        let response = try exchange(method, "v3/" + path, port: port, headers: headers)
        let body = (try? JSONValue(adminText: response.body, isReply: true)) ?? .null
        guard response.status == 200 else {
            throw Refusal(
                description: "The node on port \(port) returned HTTP status \(response.status): "
                    + (body["error"]?.string ?? "no reason"),
                isPermanent: response.isPermanentRefusal
            )
        }
        return body
    }

    /// Signs a user in and returns the access token.
    func logIn(_ name: String, password: String, port: UInt16) throws -> String {
        let body: JSONValue = [
            "type": "m.login.password", "password": .string(password),
            "identifier": ["type": "m.id.user", "user": .string(name)],
            "initial_device_display_name": "Sample conversation",
        ]
        let method = EgressRequest.Method.post(body.serialized(), type: "application/json")
        return try call(method, "login", port: port, token: nil)["access_token"]?.string ?? ""
    }

    func memberCount(of room: RoomID, port: UInt16, token: String) throws -> Int {
        let path = "rooms/\(PercentEncoding.encode(room.raw))/joined_members"
        return try call(.get, path, port: port, token: token)["joined"]?.members?.count ?? 0
    }

    /// Sends a text message. Requests with the same `transaction` create only one event.
    func send(
        _ text: String,
        to room: RoomID,
        transaction: Int,
        port: UInt16,
        token: String
    ) throws
        -> EventID
    {
        let body: JSONValue = ["msgtype": "m.text", "body": .string(text)]
        let path = "rooms/\(PercentEncoding.encode(room.raw))/send/m.room.message/\(transaction)"
        let method = EgressRequest.Method.put(body.serialized(), type: "application/json")
        let response = try call(method, path, port: port, token: token)
        return EventID(trusted: response["event_id"]?.string ?? "")
    }

    /// Reads the whole history of a room and returns the IDs of its events.
    func history(of room: RoomID, port: UInt16, token: String) throws -> [EventID] {
        let path = "rooms/\(PercentEncoding.encode(room.raw))/messages?dir=b&limit=1000"
        var (events, position) = ([EventID](), "")
        while true {
            let page = try call(.get, path + position, port: port, token: token)
            let ids: [String] = (page["chunk"]?.elements ?? []).compactMap {
                $0["event_id"]?.string
            }
            events += ids.map { EventID(trusted: $0) }
            guard let end = page["end"]?.string else { return events }
            position = "&from=" + PercentEncoding.encode(end)
        }
    }

    // MARK: Login page

    /// Sets up an authenticator app for an account on the login page, as its user would.
    ///
    /// - Returns: The recovery codes, which replace the app when the user signs in.
    func enrol(_ name: String, password: String, port: UInt16) throws -> [String] {
        let first = try exchange(.get, "unstable/warbler/console", port: port, headers: [])
        let cookie = String((first.header("Set-Cookie") ?? "").prefix { $0 != ";" })
        var page = String(decoding: first.body, as: UTF8.self)
        func texts(after start: String, until end: Character) -> [String] {
            page.split(separator: start).dropFirst().map { String($0.prefix { $0 != end }) }
        }
        func submit(_ fields: [(name: String, value: String)]) throws {
            let state = texts(after: #"name="login" value=""#, until: "\"").first ?? ""
            let form = Array(PercentEncoding.form(fields + [("login", state)]).utf8)
            let response = try exchange(
                .post(form, type: "application/x-www-form-urlencoded"),
                "unstable/warbler/login",
                port: port,
                headers: [("Cookie", cookie), ("Origin", "http://127.0.0.1:\(port)")]
            )
            guard response.status < 400 else {
                throw SetupError(
                    "Cannot set up two-factor authentication for \(name): the login page returned "
                        + "HTTP status \(response.status)."
                )
            }
            page = String(decoding: response.body, as: UTF8.self)
        }
        try submit([("answer", "login"), ("user", name), ("password", password)])
        let key = texts(after: "<code>", until: "<").first ?? ""
        try submit([("answer", "code"), ("code", Self.oneTimePassword(setupKey: key))])
        let codes = texts(after: "<li><code>", until: "<")
        guard !codes.isEmpty else { throw SetupError("The login page showed no recovery codes.") }
        try submit([("answer", "written")])
        return codes
    }

    /// Returns the current code of an authenticator app (RFC 6238) for a key in Base32.
    private static func oneTimePassword(setupKey: String) -> String {
        let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567")
        var (key, buffer, bits) = ([UInt8](), 0, 0)
        for digit in setupKey.compactMap({ alphabet.firstIndex(of: $0) }) {
            (buffer, bits) = ((buffer << 5 | digit) & 0xFFFF, bits + 5)
            guard bits >= 8 else { continue }
            bits -= 8
            key.append(UInt8(truncatingIfNeeded: buffer >> bits))
        }
        let step = (WallTime.now.milliseconds / 30_000).bigEndian
        let digest = Cipher.hmacSHA1(key: key, withUnsafeBytes(of: step) { Array($0) })
        let number: Int = digest.dropFirst(Int(digest[19] & 15)).prefix(4).reduce(0) {
            $0 << 8 | Int($1)
        }
        return String(String((number & 0x7FFF_FFFF) % 1_000_000 + 1_000_000).dropFirst())
    }
}
