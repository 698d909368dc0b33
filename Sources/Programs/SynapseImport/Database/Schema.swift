import ArchiveFormat

/// The tested version of Synapse's schema, and the classification of all its tables.
enum Schema {
    /// The tested release of Synapse.
    static let release = "1.163"
    private static let version: Int64 = 94

    /// Checks that the converter understands the whole database.
    ///
    /// - Returns: The tables whose rows are lost, with the reasons for the report.
    static func check(_ database: any Database) throws -> [(table: String, reason: String)] {
        let found =
            try database.first("SELECT version FROM schema_version")?.integer("version") ?? 0
        guard found == version else {
            throw ArchiveFailure(
                "Synapse's database has schema version \(found), but the import needs version \(version). "
                    + (found < version ? "Upgrade Synapse to \(release)." : "Upgrade Warbler.")
            )
        }
        guard try database.count("background_updates") == 0 else {
            throw ArchiveFailure(
                "Synapse has not finished its background updates. Run Synapse until the table "
                    + "background_updates is empty."
            )
        }
        var lost: [(table: String, reason: String)] = []
        let preserved = names(in: imported).union(names(in: derived))
        try database.forEach(database.tablesQuery + " ORDER BY 1") { row in
            let table = row["name"]
            guard !preserved.contains(table) else { return }
            let escaped = table.unicodeScalars.map { $0 == "\"" ? "\"\"" : String($0) }.joined()
            if let group = dropped.first(where: { names(in: $0.value).contains(table) }) {
                lost.append((table, "\(group.key) are not imported."))
            } else if try database.count("\"\(escaped)\"") > 0 {
                throw ArchiveFailure(
                    "Synapse's database has the unknown table \(table), which may belong to a module. "
                        + "If you do not need its rows, copy the database and drop the table there."
                )
            }
        }
        return lost
    }

    private static func names(in list: String) -> Set<String> {
        Set(list.split(whereSeparator: \.isWhitespace).map(String.init))
    }

    /// The tables from which the converter builds the archive.
    private static let imported = """
        access_tokens account_data blocked_rooms current_state_delta_stream current_state_events
        dehydrated_devices device_inbox devices e2e_cross_signing_keys e2e_cross_signing_signatures
        e2e_device_keys_json e2e_fallback_keys_json e2e_one_time_keys_json e2e_room_keys
        e2e_room_keys_versions erased_users event_json event_relations events
        local_current_membership local_media_repository profiles push_rules push_rules_enable
        pushers receipts_linearized redactions refresh_tokens rejections room_account_data
        room_aliases room_ban_redactions room_memberships room_retention room_tags rooms
        user_external_ids user_filters user_threepids users
        """

    /// The tables that have no equivalent in an archive, by the description of their contents.
    private static let dropped: KeyValuePairs<String, String> = [
        "Expiry dates of accounts and of single messages": "account_validity event_expiry",
        "The queues and room lists of application services":
            "application_services_state application_services_txns appservice_room_list",
        "Delayed events": "delayed_events",
        "Transaction IDs": "event_txn_id_device_id event_txn_id",
        "Abuse reports": "event_reports room_reports user_reports",
        "Registration tokens": "registration_tokens",
        "Unfinished logins and verifications": """
        login_tokens open_id_tokens sessions threepid_guest_access_tokens
        threepid_validation_session threepid_validation_token ui_auth_sessions
        ui_auth_sessions_credentials ui_auth_sessions_ips
        """,
        "Sessions at identity providers and bindings at identity servers":
            "device_auth_providers user_threepid_id_server",
        "Presence, IP addresses and usage statistics":
            "presence_stream user_ips user_daily_visits monthly_active_users",
        "The rate limits of single users": "ratelimit_override",
        "The records of experimental features": """
        batch_events insertion_event_edges insertion_event_extremities insertion_events
        per_user_experimental_features sticky_events thread_subscriptions
        """,
        "Files from other servers": "remote_media_cache",
        "Federation queues": """
        device_federation_outbox device_lists_outbound_pokes federation_inbound_events_staging
        partial_state_rooms
        """,
    ]

    /// Indexes, caches and bookkeeping, which Warbler rebuilds or does not need.
    private static let derived = """
        applied_module_schemas applied_schema_deltas appservice_stream_position background_updates
        cache_invalidation_stream cache_invalidation_stream_by_instance delayed_events_stream_pos
        deleted_pushers destination_rooms destination_rooms_sticky_events_backlog destinations
        device_federation_inbox device_lists_changes_converted_stream_position
        device_lists_changes_in_room device_lists_changes_in_room_max_pruned_stream_id
        device_lists_outbound_last_success device_lists_remote_cache device_lists_remote_extremeties
        device_lists_remote_pending device_lists_remote_resync device_lists_stream event_auth
        event_auth_chain_links event_auth_chain_to_calculate event_auth_chains
        event_backward_extremities event_edges event_failed_pull_attempts event_forward_extremities
        event_labels event_push_actions event_push_actions_staging event_push_summary
        event_push_summary_last_receipt_stream_id event_push_summary_stream_ordering event_search
        event_search_content event_search_docsize event_search_segdir event_search_segments
        event_search_stat event_to_state_groups ex_outlier_stream federation_stream_position
        ignored_users instance_map local_media_repository_thumbnails
        local_media_repository_url_cache msc4242_state_dag_edges
        msc4242_state_dag_forward_extremities partial_state_events partial_state_rooms_servers
        port_from_sqlite3 profile_updates profile_updates_per_user push_rules_stream pusher_throttle
        quarantined_media_changes receipts_graph received_transactions remote_media_cache_thumbnails
        room_alias_servers room_depth room_forgetter_stream_pos room_stats_current
        room_stats_earliest_token room_stats_state room_tags_revisions scheduled_tasks
        schema_compat_version schema_version server_keys_json server_signature_keys
        sliding_sync_connection_lazy_members sliding_sync_connection_positions
        sliding_sync_connection_required_state sliding_sync_connection_room_configs
        sliding_sync_connection_streams sliding_sync_connections sliding_sync_joined_rooms
        sliding_sync_joined_rooms_to_recalculate sliding_sync_membership_snapshots sqlite_sequence
        sqlite_stat1 sqlite_stat4 state_events state_group_edges state_groups
        state_groups_pending_deletion state_groups_persisting state_groups_state
        stats_incremental_position stream_ordering_to_exterm stream_positions threads timeline_gaps
        un_partial_stated_event_stream un_partial_stated_room_stream user_directory
        user_directory_search user_directory_search_content user_directory_search_docsize
        user_directory_search_segdir user_directory_search_segments user_directory_search_stat
        user_directory_stale_remote_users user_directory_stream_pos user_signature_stream
        user_stats_current users_in_public_rooms users_pending_deactivation
        users_to_send_full_presence_to users_who_share_private_rooms worker_locks
        worker_read_write_locks worker_read_write_locks_mode
        """
}
