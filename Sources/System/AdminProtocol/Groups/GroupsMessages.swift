extension GroupStatusResponse {
    /// The value of `count` that confirms both lists.
    package var heldCount: Int64 { Int64(heldUsers.count + heldLocks.count) }
}
