package import MatrixModel
package import Primitives

/// A kind of attack that the server detects.
package enum DetectionKind: UInt8, CaseIterable, Sendable {
    case passwordGuessing = 1
    case passwordSpraying = 2
    case sharedSession = 3
    case bulkReading = 4
    case spam = 5
    case privilegedAction = 6

    /// The name in the configuration, the CLI and the audit log.
    package var name: String {
        switch self {
        case .passwordGuessing: "password_guessing"
        case .passwordSpraying: "password_spraying"
        case .sharedSession: "shared_session"
        case .bulkReading: "bulk_reading"
        case .spam: "spam"
        case .privilegedAction: "privileged_action"
        }
    }
}

/// The action that the server takes on a detection. Every response includes an alert.
package enum DetectionResponse: UInt8, CaseIterable, Sendable {
    case alert = 1
    case throttle = 2
    case signOut = 3
    case lock = 4

    /// The name in the configuration, the CLI and the audit log.
    package var name: String {
        switch self {
        case .alert: "alert"
        case .throttle: "throttle"
        case .signOut: "sign_out"
        case .lock: "lock"
        }
    }
}

/// A suspected attack and its evidence. It contains personal data, so it is stored encrypted.
package struct Detection: Versioned {
    /// The time for which a detection stays open after its latest evidence.
    package static let openMilliseconds: UInt64 = 3_600_000

    /// The identity of an attack. At most one detection of a subject is open at a time.
    package struct Subject: Hashable, Sendable {
        package var kind: DetectionKind
        /// The affected account, or nil if the attack has no single account.
        package var userID: UserID?
        /// The attacking IPv4 address or IPv6 /48, or nil if no single network is responsible.
        package var network: IPAddress?

        package init(_ kind: DetectionKind, userID: UserID? = nil, network: IPAddress? = nil) {
            (self.kind, self.userID, self.network) = (kind, userID, network)
        }

        /// The part of the subject that the attacker controls: the network for attacks on
        /// passwords, and otherwise the account.
        package var origin: Subject {
            kind == .passwordGuessing && network != nil || kind == .passwordSpraying
                ? Subject(kind, network: network) : Subject(kind, userID: userID)
        }

        /// The network as an IPv4 address, or as an IPv6 prefix in CIDR notation.
        package var networkText: String? { network.map { $0.isIPv4 ? "\($0)" : "\($0)/48" } }
    }

    package var subject: Subject
    /// The device whose session is shared. Other kinds have no device.
    package var deviceID: DeviceID?
    /// English sentences that state what was observed and what was expected.
    package var evidence: String

    package init(_ subject: Subject, deviceID: DeviceID? = nil, evidence: String) {
        (self.subject, self.deviceID, self.evidence) = (subject, deviceID, evidence)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(subject.kind.rawValue)
        writer.optional(subject.userID)
        writer.bool(subject.network != nil)
        if let network = subject.network { writer.address(network) }
        writer.optional(deviceID)
        writer.string(evidence)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        subject = Subject(try reader.enumeration())
        subject.userID = try reader.optionalString()
        if try reader.bool() { subject.network = try reader.address() }
        deviceID = try reader.optionalString()
        evidence = try reader.string()
    }
}

extension ByteWriter {
    mutating func address(_ address: IPAddress) {
        u64(address.high)
        u64(address.low)
    }
}

extension ByteReader {
    mutating func address() throws(DecodeError) -> IPAddress {
        IPAddress(high: try u64(), low: try u64())
    }

    mutating func enumeration<Value: RawRepresentable<UInt8>>() throws(DecodeError) -> Value {
        let number = try u8()
        guard let value = Value(rawValue: number) else { throw .unknownKind(UInt64(number)) }
        return value
    }
}
