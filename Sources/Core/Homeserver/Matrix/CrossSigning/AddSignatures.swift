package import MatrixModel
package import Primitives
import Projections

/// Keeps signatures that a user made. The gateway has checked them.
package struct AddSignatures: CommandPayload {
    /// Of one command; somebody signs a few devices, or a person, at a time.
    package static let countMax = 500

    package var userID: UserID
    package var signatures: [KeySignature]
    package init(userID: UserID, signatures: [KeySignature]) {
        self.userID = userID
        self.signatures = signatures
    }

    package static var kind: UInt8 { 39 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.signatures(signatures)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        signatures = try reader.signatures()
    }

    package var bytesRecorded: Int { Command.bytesAround + 256 * signatures.count }

    /// The keys that made them must not give way meanwhile.
    package var scopes: [ByteString] { MembershipRow.scopes(ofDevicesOf: userID) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let rows = decider.rows
        let keys = try rows.crossSigningKeys(of: userID) ?? CrossSigningKeys()
        let signers = Signers(
            master: CrossSigningKeys.id(of: keys.master),
            ofDevices: CrossSigningKeys.id(of: keys.selfSigning).map(KeySignature.name),
            ofPeople: CrossSigningKeys.id(of: keys.userSigning).map(KeySignature.name)
        )
        let new = try signatures.filter {
            try stands($0, by: signers, rows)
                && rows[rows.keys.signature(userID, $0)]?.bytes != Array($0.signature.utf8)
        }
        guard !new.isEmpty else { return .repeated(.done, after: .zero) }
        let isSeen = new.contains { $0.target == userID }
        return .append(
            [.signaturesAdded(SignaturesAdded(userID: userID, signatures: new))]
                + (isSeen ? try decider.spreadDeviceList(of: userID) : []),
            .done
        )
    }

    private struct Signers {
        var master: ByteString?
        var ofDevices: ByteString?
        var ofPeople: ByteString?
    }

    /// Since the gateway looked, keys may have been replaced, and devices logged out: what was signed by them,
    /// or of them, would stay for good.
    private func stands(
        _ signature: KeySignature,
        by signers: Signers,
        _ rows: StateReader
    ) throws -> Bool {
        func isKnown(_ device: DeviceID) throws -> Bool {
            try rows.deviceKeys(userID, device)?.published.isEmpty == false
        }
        guard signature.target == userID else { return signature.keyID == signers.ofPeople }
        if signature.targetID == signers.master {
            return try KeySignature.device(of: signature.keyID).map(isKnown) ?? false
        }
        return try signature.keyID == signers.ofDevices
            && isKnown(DeviceID(trusted: signature.targetID.raw))
    }
}

/// A user signed keys.
package struct SignaturesAdded: FactPayload {
    package static var kind: UInt8 { 49 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var signatures: [KeySignature]

    package init(userID: UserID, signatures: [KeySignature]) {
        self.userID = userID
        self.signatures = signatures
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.signatures(signatures)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        signatures = try reader.signatures()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        for signature in signatures {
            rows.put(rows.keys.signature(userID, signature), BareRow(signature.signature))
            rows.put(rows.keys.keyNews(userID, of: signature.target), Counter(place.index.raw))
        }
        rows.note(.user(userID: userID, .devices))
    }
}

extension ByteWriter {
    fileprivate mutating func signatures(_ signatures: [KeySignature]) {
        varint(signatures.count)
        for signature in signatures { signature.encode(into: &self) }
    }
}

extension ByteReader {
    fileprivate mutating func signatures() throws(DecodeError) -> [KeySignature] {
        try list(limit: AddSignatures.countMax) { reader throws(DecodeError) in
            try KeySignature(from: &reader)
        }
    }
}
