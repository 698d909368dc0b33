import Primitives

/// An encoder that writes a PDU directly as canonical JSON.
///
/// The keys are fixed, so their order is too: `auth_events`, `content`, `depth`, `hashes`,
/// `io.warbler.salt`, `origin_server_ts`, `prev_events`, `redacts`, `room_id`, `sender`,
/// `signatures`, `state_key`, `type`.
struct EventLayout {
    /// The event's fields. A create event whose hash is the room ID has no room ID here.
    let draft: EventDraft

    init(_ draft: EventDraft, in version: RoomVersion) {
        var draft = draft
        if version.redactsIsInContent { draft.redacts = nil }
        self.draft = draft
    }

    /// The number of bytes to reserve for everything except the content.
    private var overhead: Int {
        640 + 50 * (draft.prevEvents.count + draft.authEvents.count) + draft.type.utf8.count
            + (draft.stateKey?.utf8.count ?? 0)
    }

    /// Returns the input of the content hash: everything except `hashes` and `signatures`.
    func hashed(salt: [UInt8]) -> [UInt8] {
        write(content: draft.content, contentHash: nil, salt: salt, signatures: [])
    }

    /// Returns the input of the signatures and the reference hash: the redacted event with its
    /// hashes.
    func redacted(content: [UInt8], contentHash: [UInt8]) -> [UInt8] {
        var output: [UInt8] = []
        output.reserveCapacity(content.count + overhead)
        writeBeginning(content: content, to: &output)
        Self.writeMiddle(contentHash: contentHash, salt: [], to: &output)
        writeEnd(redacts: nil, signatures: [], to: &output)
        return output
    }

    func write(
        content: [UInt8],
        contentHash: [UInt8]?,
        salt: [UInt8],
        signatures: [EventSignature]
    ) -> [UInt8] {
        var output: [UInt8] = []
        output.reserveCapacity(content.count + overhead + signatures.count * 200)
        writeBeginning(content: content, to: &output)
        Self.writeMiddle(contentHash: contentHash, salt: salt, to: &output)
        writeEnd(redacts: draft.redacts, signatures: signatures, to: &output)
        return output
    }

    /// Writes the fields that precede the hashes and the salt.
    func writeBeginning(content: [UInt8], to output: inout [UInt8]) {
        output.append(ascii: #"{"auth_events":["#)
        write(draft.authEvents, to: &output)
        output.append(ascii: #"],"content":"#)
        output.append(contentsOf: content)
        output.append(ascii: #","depth":"#)
        output.appendDecimal(draft.depth)
    }

    static func writeMiddle(contentHash: [UInt8]?, salt: [UInt8], to output: inout [UInt8]) {
        if let contentHash {
            output.append(ascii: #","hashes":{"sha256":""#)
            Base64.encode(contentHash, into: &output)
            output.append(ascii: #""}"#)
        }
        if !salt.isEmpty {
            output.append(ascii: #","io.warbler.salt":""#)
            Base64.encode(salt, into: &output)
            output.append(UInt8(ascii: "\""))
        }
    }

    func writeEnd(
        redacts: EventID?,
        signatures: [EventSignature],
        to output: inout [UInt8]
    ) {
        output.append(ascii: #","origin_server_ts":"#)
        output.appendDecimal(draft.originServerTimestamp)
        output.append(ascii: #","prev_events":["#)
        write(draft.prevEvents, to: &output)
        output.append(UInt8(ascii: "]"))
        if let redacts {
            output.append(ascii: #","redacts":"#)
            output.appendJSONString(redacts.raw)
        }
        if let roomID = draft.roomID {
            output.append(ascii: #","room_id":"#)
            output.appendJSONString(roomID.raw)
        }
        output.append(ascii: #","sender":"#)
        output.appendJSONString(draft.sender.raw)
        if !signatures.isEmpty { write(signatures, to: &output) }
        if let stateKey = draft.stateKey {
            output.append(ascii: #","state_key":"#)
            output.appendJSONString(stateKey)
        }
        output.append(ascii: #","type":"#)
        output.appendJSONString(draft.type)
        output.append(UInt8(ascii: "}"))
    }

    private func write(_ events: [EventID], to output: inout [UInt8]) {
        var first = true
        for event in events {
            if !first { output.append(UInt8(ascii: ",")) }
            first = false
            output.appendJSONString(event.raw)
        }
    }

    private func write(_ signatures: [EventSignature], to output: inout [UInt8]) {
        let ordered = signatures.sorted {
            $0.server == $1.server
                ? $0.keyID.precedesInBytes($1.keyID) : $0.server < $1.server
        }
        output.append(ascii: #","signatures":{"#)
        var server: ServerName?
        for signature in ordered {
            if signature.server == server {
                output.append(UInt8(ascii: ","))
            } else {
                if server != nil { output.append(ascii: "},") }
                server = signature.server
                output.appendJSONString(signature.server.raw)
                output.append(ascii: ":{")
            }
            output.appendJSONString(signature.keyID)
            output.append(ascii: ":\"")
            Base64.encode(signature.bytes, into: &output)
            output.append(UInt8(ascii: "\""))
        }
        output.append(ascii: "}}")
    }

    /// Returns the number of bytes that `hashes` and one signature add to the output of `hashed`.
    static func closingCount(server: ServerName, keyID: String) -> Int {
        #","hashes":{"sha256":""}"#.utf8.count + Base64.encodedCount(32)
            + #","signatures":{"":{"":""}}"#.utf8.count + server.raw.utf8.count
            + keyID.utf8.count + Base64.encodedCount(64)
    }
}
