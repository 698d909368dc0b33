package import Encryption
package import Homeserver
package import KeyValue
package import Keyspace
package import MultiRaft
package import Partitions
import Platform
package import Primitives

/// The node as far as the gateway changes it, whatever store is below: there is no other way for a
/// request to change anything than `submit`, `bring` and `submitReceipts`. Reads go through `ReadService`.
package struct GatewayNode: Sendable {
    package let map: PartitionMap
    /// Calls back once, from a thread that must not be held up.
    package let submit:
        @Sendable (Command, PartitionID, @escaping @Sendable (CommandOutcome) -> Void) -> Void
    /// The same where no lock is held: the turn may be run at once, by the caller.
    package let bring:
        @Sendable (Command, PartitionID, @escaping @Sendable (CommandOutcome) -> Void) -> Void
    package let submitReceipts:
        @Sendable (ReceiptsSet, PartitionID, @escaping @Sendable (CommandOutcome) -> Void) -> Void
    /// How many milliseconds ago this node surely had all that was committed in a partition: 0 for now.
    package let lag: @Sendable (PartitionID) -> UInt64
    /// Tells other nodes what somebody used up of a limit, and hears it of them.
    package let tell: @Sendable (SpentLimit) -> Void
    package let whenSpent: @Sendable (@escaping @Sendable (SpentLimit) -> Void) -> Void
    package let mintCommandID: @Sendable () -> CommandID
    /// The current time according to the majority of the nodes' clocks.
    package let now: @Sendable () -> WallTime
    /// Fresh random bytes.
    package let random: @Sendable (Int) -> [UInt8]
    package let number: @Sendable () -> NodeID
    package let key: @Sendable (UInt64) -> KeyLookup
    package let tokenKey: SecretKey
    package let pepper: SecretKey

    package init<Store: KeyValueStore>(_ node: Node<Store>) {
        map = node.map
        lag = { node.lagMilliseconds($0) }
        submit = { node.submit($0, to: $1, $2) }
        bring = { node.bring($0, to: $1, $2) }
        submitReceipts = { node.submit($0, to: $1, $2) }
        tell = { node.tell($0) }
        whenSpent = { node.whenSpent($0) }
        mintCommandID = { node.mintCommandID() }
        now = { node.agreedMilliseconds(at: WallTime.now) }
        random = { node.random($0) }
        number = { node.number }
        key = { node.key($0) }
        tokenKey = node.serverSecret(.tokenMAC)
        pepper = node.serverSecret(.pepper)
    }
}
