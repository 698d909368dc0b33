import Encryption
import Homeserver
import Identity
import Keyspace
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Reading

/// What the gateway of a node does for a device: the same steps with the same parts, without HTTP.
final class NodeGateway: Sendable {
    private let node: Node<SimulatedStore>
    private let reading: ReadService
    private let output: Shared<NodeOutput>
    private let sessions = SessionCache()
    private let remembered: RememberedTokens
    /// Attempts of one edit, as in the gateway.
    private static let editsMax = 50

    init(
        _ node: Node<SimulatedStore>,
        _ reading: ReadService,
        _ contact: ContactLimits,
        _ output: Shared<NodeOutput>,
        schedule: @escaping RememberedTokens.Schedule
    ) {
        self.node = node
        self.reading = reading
        self.output = output
        remembered = RememberedTokens(
            contact,
            lag: { node.lagMilliseconds($0) },
            ask: { reading.catchUp($0, $1) },
            now: node.time.monotonic,
            schedule: schedule
        )
        reading.whenTokensEnd { [sessions] in sessions.remove($0, devices: $1) }
    }

    private func tell(_ request: Device.Request, _ result: DeviceAnswer.Result) {
        output.change { $0.told.append(DeviceAnswer(request: request, result: result)) }
    }

    func serve(_ request: Device.Request) {
        if request.work == .login {
            let device = AddDevice(
                userID: request.user,
                deviceID: request.name,
                tokenMAC: request.token,
                displayName: nil
            )
            return perform(.addDevice(device), request)
        }
        let digest = Digest(request.token)
        if sessions.session(of: digest) != nil, remembered.isFresh(request.home) {
            return act(request)
        }
        remembered.confirm(request.home) { [self] holds in
            guard holds else { return tell(request, .unavailable) }
            if sessions.session(of: digest) != nil { return act(request) }
            lookUp(request, digest)
        }
    }

    /// The rows here first, as they are, and then as of now.
    private func lookUp(_ request: Device.Request, _ digest: Digest) {
        let generation = sessions.generation
        let found: @Sendable (TokenOwner) -> Void = { [self] owner in
            let session = Session(
                userID: owner.userID,
                deviceID: owner.deviceID,
                keyID: owner.keyID,
                partition: request.home
            )
            sessions.insert(session, for: digest, generation: generation)
            act(request)
        }
        if let known = try? reading.ownWord(of: request.token, in: request.home) {
            return found(known)
        }
        reading.latest([request.user]) { [self] result in
            do {
                let owner = try result.get().owner(of: request.token, in: request.home)
                if let owner { found(owner) } else { tell(request, .unknownToken) }
            } catch {
                tell(request, .unavailable)
            }
        }
    }

    // MARK: Endpoints

    private func act(_ request: Device.Request) {
        switch request.work {
        case .login, .look: tell(request, .done)
        case .logout:
            let gone = RemoveDevices(userID: request.user, deviceIDs: [request.name])
            perform(.removeDevices(gone), request)
        case .tag(let tag, let room): edit(request, tag, room, left: Self.editsMax)
        case .receipt(let event, let room): read(request, event, room)
        case .typing(let room, let milliseconds):
            do {
                try reading.setTyping(
                    request.user,
                    in: room,
                    until: node.time.wall().adding(milliseconds: milliseconds)
                )
                tell(request, .done)
            } catch {
                // Nothing is promised: this node may not have heard that they are in the room.
                tell(request, .done)
            }
        }
    }

    private func perform(_ action: Command.Action, _ request: Device.Request) {
        let command = Command(
            id: request.command,
            answerLifetime: Command.clientLifetime,
            action: action
        )
        node.submit(command, to: request.home) { [self] in settle(request, $0) }
    }

    private func settle(_ request: Device.Request, _ outcome: CommandOutcome) {
        switch outcome {
        case .answered: tell(request, .done)
        case .rejected(let error): tell(request, .refused(error))
        case .unavailable, .outcomeUnknown: tell(request, .unavailable)
        }
    }

    /// Tags are one item of account data: it is read, changed, and put back in the place of what was read.
    private func edit(_ request: Device.Request, _ tag: ByteString, _ room: RoomID, left: Int) {
        reading.latest([request.user]) { [self] result in
            do {
                guard let account = try result.get().account(request.user) else {
                    return tell(request, .unavailable)
                }
                let stored = try account.storedAccountData("m.tag", in: room)
                let content = stored.value.flatMap { try? JSONValue(parsing: $0) }
                var tags = content?["tags"]?.members ?? []
                guard !tags.contains(where: { ByteString($0.key) == tag }) else {
                    return tell(request, .done)
                }
                tags.append(JSONValue.Member(tag.raw, .object([])))
                let item = SetAccountData(
                    userID: request.user,
                    roomID: room,
                    type: "m.tag",
                    content: (["tags": .object(tags)] as JSONValue).serialized(),
                    replacing: stored.index
                )
                let command = Command(
                    id: node.mintCommandID(),
                    answerLifetime: Command.mintedLifetime,
                    action: .setAccountData(item)
                )
                node.submit(command, to: request.home) { [self] outcome in
                    if case .rejected(.changedMeanwhile) = outcome, left > 0 {
                        return edit(request, tag, room, left: left - 1)
                    }
                    settle(request, outcome)
                }
            } catch {
                tell(request, .unavailable)
            }
        }
    }

    private func read(_ request: Device.Request, _ event: EventID, _ room: RoomID) {
        reading.latest([room]) { [self] result in
            do {
                let position = try result.get().receiptTarget(
                    roomID: room,
                    eventID: event,
                    thread: "",
                    by: Requester(userID: request.user, deviceID: request.name)
                )
                let receipt = Receipt(
                    userID: request.user,
                    type: "m.read",
                    thread: "",
                    eventID: event,
                    position: position,
                    timestamp: node.time.wall()
                )
                let set = ReceiptsSet(roomID: room, receipts: [receipt])
                node.submit(set, to: node.map.partition(of: room)) { [self] in
                    settle(request, $0)
                }
            } catch let error as MatrixError where error.status != 503 {
                tell(request, .refused(error))
            } catch {
                tell(request, .unavailable)
            }
        }
    }
}
