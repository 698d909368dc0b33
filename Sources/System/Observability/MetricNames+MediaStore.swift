/// The metrics of the media store.
extension MetricName {
    package static let mediaStoreHealthy = MetricName(
        .gauge,
        "warbler_media_store_healthy",
        "1 if this node can reach the media store and move files, otherwise 0. All metrics of the "
            + "media store are absent without a store."
    )
    package static let mediaStoreDamaged = MetricName(
        .gauge,
        "warbler_media_store_damaged_files",
        "Number of files that are known to be missing or corrupt in the media store."
    )
    package static let mediaStoreRepairs = MetricName(
        .counter,
        "warbler_media_store_repairs_total",
        "Number of missing or corrupt objects that this node has replaced in the media store."
    )
    package static let mediaStoreFiles = MetricName(
        .gauge,
        "warbler_media_store_files",
        labels: ["state"],
        "Number of uploaded files, by state: stored (in the media store) or pending (on every node)."
    )
    package static let mediaStoreBytes = MetricName(
        .gauge,
        "warbler_media_store_bytes",
        labels: ["state"],
        "Size of the uploaded files, by state: stored (in the media store) or pending (on every node)."
    )
    package static let mediaCacheBytes = MetricName(
        .gauge,
        "warbler_media_store_cache_bytes",
        "Size of this node's cached copies of the files in the media store."
    )
}
