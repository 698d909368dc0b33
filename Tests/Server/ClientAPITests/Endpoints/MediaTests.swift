import ClientAPI
import GatewayCore
import GatewayTestSupport
import Homeserver
import Keyspace
import MatrixModel
import MultiRaft
import Primitives
import TestLiterals
import Testing

@Suite("Uploaded files")
struct MediaTests {
    private static func content(_ count: Int) -> [UInt8] {
        (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ $0 >> 9) }
    }

    private func upload(
        _ user: TestUser,
        _ bytes: [UInt8],
        type: String = "image/png",
        name: String = ""
    ) async throws -> TestResponse {
        try await user.server.ask(
            "POST",
            "/_matrix/media/v3/upload" + (name.isEmpty ? "" : "?filename=\(name)"),
            token: user.token,
            file: TestFile(type: type, bytes: bytes)
        )
    }

    /// `SERVER/ID` of what was uploaded, or is to be.
    private func place(_ answer: TestResponse) throws -> String {
        let uri = try #require(answer.expect(200)["content_uri"]?.string)
        #expect(uri.hasPrefix("mxc://\(TestServer.name)/"))
        return String(uri.dropFirst(6))
    }

    private func get(
        _ user: TestUser,
        _ place: String,
        below prefix: String = "/_matrix/client/v1/media/download/",
        _ fields: [String] = []
    ) async throws -> TestResponse {
        try await user.server.ask("GET", prefix + place, token: user.token, fields: fields)
    }

    @Test(
        "What one uploads another downloads, by the new paths and the old ones, and nobody without a token"
    )
    func thereAndBack() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            for count in [0, 1, 3_000_000] {
                let content = Self.content(count)
                let place = try place(try await upload(alice, content, name: "a%20b.png"))
                for version in ["client/v1/media", "media/v3", "media/r0"] {
                    let path = "/_matrix/\(version)/download/"
                    let answer = try await get(bob, place, below: path)
                    #expect(answer.status == 200)
                    #expect(answer.body == content)
                    let stranger = try await server.ask("GET", path + place)
                    #expect(stranger.status == 401)
                }
            }
        }
    }

    @Test("A browser is told to take no file for a page of the server")
    func headers() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            func headers(
                _ type: String,
                _ name: String,
                as other: String = ""
            ) async throws -> String {
                let place = try place(try await upload(alice, [1], type: type, name: name))
                return try await get(alice, place + other).head
            }
            let picture = try await headers("image/png", "a%20b.png")
            for line in [
                "Content-Type: image/png", "Content-Disposition: inline; filename=\"a b.png\"",
                "X-Content-Type-Options: nosniff", "Cross-Origin-Resource-Policy: cross-origin",
                "Cache-Control: private, max-age=86400", "Content-Security-Policy: sandbox; ",
            ] { #expect(picture.contains("\r\n" + line), "\(line)") }
            let page = try await headers("text/html", "%C3%A4.html")
            #expect(
                page.contains("\r\nContent-Disposition: attachment; filename*=utf-8''%C3%A4.html")
            )
            let drawing = try await headers("image/svg+xml", "", as: "/x%22.svg")
            #expect(
                drawing.contains("\r\nContent-Disposition: attachment; filename*=utf-8''x%22.svg")
            )
            let text = try await headers("text/plain; charset=utf-8", "")
            #expect(text.contains("\r\nContent-Disposition: inline\r\n"))
        }
    }

    @Test("A part of a file is had by itself")
    func ranges() async throws {
        try await TestServer.run { server in
            let (alice, content) = (try await server.user("alice"), Self.content(400_000))
            let place = try place(try await upload(alice, content))
            let cases: [(String, Range<Int>)] = [
                ("0-0", 0..<1), ("65530-65540", 65_530..<65_541), ("399999-", 399_999..<400_000),
                ("100000-999999999", 100_000..<400_000), ("-5", 399_995..<400_000),
            ]
            for (range, expected) in cases {
                let answer = try await get(alice, place, ["Range: bytes=\(range)"])
                #expect(answer.status == 206, "\(range)")
                #expect(answer.body == Array(content[expected]), "\(range)")
                let text = "bytes \(expected.lowerBound)-\(expected.upperBound - 1)/400000"
                #expect(answer.head.contains("\r\nContent-Range: \(text)\r\n"), "\(range)")
            }
            for odd in ["5-3", "x-3", "0-1,3-4", "-"] {
                #expect(try await get(alice, place, ["Range: bytes=\(odd)"]).body == content)
            }
            let behind = try await get(alice, place, ["Range: bytes=400000-"])
            #expect(behind.status == 416)
            #expect(behind.head.contains("\r\nContent-Range: bytes */400000\r\n"))
            let tag = "\"\(place.split(separator: "/")[1])\""
            #expect(try await get(alice, place, ["If-None-Match: \(tag)"]).status == 304)
            let other = try await get(alice, place, ["Range: bytes=0-0", "If-Range: \"x\""])
            #expect(other.body == content)
        }
    }

    @Test("A file may have its ID first: who asks too early waits for it")
    func later() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let created = try await server.ask(
                "POST",
                "/_matrix/media/v1/create",
                token: alice.token
            )
            let place = try place(created)
            #expect(created.json["unused_expires_at"]?.integer ?? 0 > 1_700_000_000_000)
            #expect(try await get(bob, place + "?timeout_ms=10").status == 504)
            #expect(try await get(bob, place + "?timeout_ms=10").errorCode == "M_NOT_YET_UPLOADED")
            func put(_ user: TestUser, _ place: String) async throws -> TestResponse {
                try await server.ask(
                    "PUT",
                    "/_matrix/media/v3/upload/" + place,
                    token: user.token,
                    file: TestFile(type: "image/png", bytes: [1, 2, 3])
                )
            }
            #expect(try await put(bob, place).errorCode == "M_FORBIDDEN")
            async let early = get(bob, place)
            #expect(try await put(alice, place).status == 200)
            #expect(try await early.body == [1, 2, 3])
            #expect(try await put(alice, place).errorCode == "M_CANNOT_OVERWRITE_MEDIA")
            #expect(try await put(alice, place).status == 409)
            let unknown = String(place.dropLast(8)) + "AAAAAAAA"
            for strange in [
                unknown, "\(TestServer.name)/x", "elsewhere/x", "\(TestServer.name)/..%2Fx",
            ] {
                #expect(try await put(alice, strange).status == 404)
                #expect(try await get(alice, strange).status == 404)
            }
        }
    }

    @Test("Nobody has more IDs that wait for a file than they should")
    func awaitedMax() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            for _ in 0..<AwaitMedia.perUserMax {
                _ = try await server.ask("POST", "/_matrix/media/v1/create", token: alice.token)
                    .expect(200)
            }
            let more = try await server.ask("POST", "/_matrix/media/v1/create", token: alice.token)
            #expect(more.status == 429)
            #expect(more.errorCode == "M_LIMIT_EXCEEDED")
        }
    }

    @Test("One file, and all files of one user, have a size that they may reach and not pass")
    func limits() async throws {
        var accounts = AccountLimits()
        accounts.mediaBytes = 250
        try await TestServer.run(
            { settings in
                settings.limits.uploadBytes = 100
                settings.mediaBytesPerUser = 250
            },
            accounts: accounts
        ) { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let config = try await server.ask(
                "GET",
                "/_matrix/client/v1/media/config",
                token: alice.token
            )
            #expect(config.expect(200)["m.upload.size"]?.integer == 100)
            let large = try await upload(alice, Self.content(101))
            #expect(large.status == 413)
            #expect(large.errorCode == "M_TOO_LARGE")
            for count in [100, 100, 50] {
                #expect(try await upload(alice, Self.content(count)).status == 200)
            }
            let full = try await upload(alice, [1])
            #expect(full.status == 403)
            #expect(full.errorCode == "M_USER_LIMIT_EXCEEDED")
            #expect(try await upload(bob, [1]).status == 200)
        }
    }

    @Test("Who is erased is erased with their files")
    func erased() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let place = try place(try await upload(alice, [1, 2, 3]))
            let login = #"{"type":"m.login.password","user":"alice","password":"secret-alice"}"#
            try await alice.post("/account/deactivate", #"{"erase":true,"auth":\#(login)}"#)
            try await server.settle()
            #expect(try await get(bob, place).status == 404)
        }
    }

    @Test("What is refused once it is here takes no place")
    func refusedLeavesNothing() async throws {
        var accounts = AccountLimits()
        accounts.mediaBytes = 250
        try await TestServer.run(accounts: accounts) { server in
            let alice = try await server.user("alice")
            #expect(try await upload(alice, Self.content(200)).status == 200)
            #expect(try await upload(alice, Self.content(100)).errorCode == "M_USER_LIMIT_EXCEEDED")
            // It is removed beside the answer.
            while server.storedFiles.count > 1 { await Task.yield() }
            #expect(try await upload(alice, Self.content(50)).status == 200)
            #expect(server.storedFiles.count == 2)
        }
    }

    @Test("What somebody is just uploading takes of their space, and nobody else's")
    func underWay() {
        let uploads = AmountsUnderWay()
        #expect(uploads.take(60, for: "a", of: 100))
        #expect(!uploads.take(41, for: "a", of: 100))
        #expect(uploads.take(41, for: "b", of: 100))
        #expect(uploads.take(40, for: "a", of: 100))
        // Another node recorded some meanwhile.
        #expect(!uploads.take(0, for: "a", of: 50))
        uploads.giveBack(60, of: "a")
        #expect(uploads.take(60, for: "a", of: 100))
    }

    @Test(
        "An age limit spares the faces of people and rooms, also where who uploaded them has left"
    )
    func faces() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let (own, face, old) = (
                try place(try await upload(alice, [1])), try place(try await upload(alice, [2])),
                try place(try await upload(alice, [3]))
            )
            try await alice.put(
                "/profile/\(alice.id)/avatar_url",
                #"{"avatar_url":"mxc://\#(own)"}"#
            )
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/rooms/\(room)/join")
            try await alice.put("/rooms/\(room)/state/m.room.avatar", #"{"url":"mxc://\#(face)"}"#)
            try await alice.post("/rooms/\(room)/leave")
            let faces = try await server.gateway.picturesOfRooms()
            try await server.gateway.removeExpiredMedia(
                in: server.node.map.partition(of: alice.id),
                before: .distantFuture,
                sparing: faces
            )
            #expect(try await get(bob, own).status == 200)
            #expect(try await get(bob, face).status == 200)
            #expect(try await get(bob, old).status == 404)
        }
    }
}
