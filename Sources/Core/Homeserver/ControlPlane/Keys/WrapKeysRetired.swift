extension WrapKeysRetired {
    package var restoreRule: RestoreRule { .undo }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        var erasure = try rows.erasure()
        erasure.retired.epoch = max(erasure.retired.epoch, epoch)
        erasure.retired.removedNodes = max(erasure.retired.removedNodes, removedNodes)
        rows.put(rows.keys.keyErasure, erasure)
    }
}
