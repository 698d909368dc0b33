import Alerting
import Media
import PeerCatalogue
import PeerLinks
import Primitives
import Synchronization
import Testing

@Suite("Peer message handlers")
struct PeerHandlersTests {
    @Test("A handler receives only the messages of its type that arrive after its registration")
    func dispatch() {
        let handlers = PeerHandlers(PeerCatalogue.services)
        let received = Mutex<[NodeID: AlertGossip]>([:])
        handlers.dispatch(AlertGossip([1]), from: NodeID(1))
        handlers.handle(AlertGossip.self) { gossip, sender in
            received.withLock { $0[sender] = gossip }
        }
        handlers.dispatch(FilesHeld(2), from: NodeID(2))
        handlers.dispatch(AlertGossip([3]), from: NodeID(3))
        #expect(received.withLock { $0 } == [NodeID(3): AlertGossip([3])])
    }
}
