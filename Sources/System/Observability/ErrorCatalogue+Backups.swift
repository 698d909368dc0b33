import Primitives

/// The catalogue entries for backup and recovery.
extension ErrorCatalogue {
    /// Errors about backups, snapshots and restores.
    static let backups: [Entry] = [
        Entry(
            .mediaStore,
            "The media store cannot be used",
            exit: 78,
            """
            The storage is unreachable, full or read-only, rejects the credentials, or contains a \
            backup or the files of another cluster. The message gives the reason.
            """,
            """
            Check that the bucket exists, and that the credentials can list, read, write and delete \
            its objects. Correct the credentials with `rclone config`, and then run \
            `warbler media store add TARGET`. See `warbler guide Disk#use-a-media-store`.
            """
        ),
        Entry(
            .backupTarget,
            "The backup target cannot be used",
            """
            The target is unreachable, full or read-only, belongs to another cluster or recovery \
            key, or contains newer data than this server. The message gives the reason. Users are \
            not affected, but new data is not backed up to this target.
            """,
            """
            Run `warbler backup status` to see the error and the latest time that can be restored. \
            If the target is unreachable, full or read-only, correct the problem; the backup \
            resumes automatically. If the target contains newer data that the server has lost \
            unintentionally, restore from the target (`warbler guide Restore`). Otherwise, \
            run `warbler backup start TARGET` with an empty target. See \
            `warbler guide BackUp#if-it-fails`.
            """
        ),
        Entry(
            .backupDamaged,
            "Files in the backup target were missing or corrupt",
            """
            The background check found damage in the target. The server uploads the files again, \
            or supersedes them with a new base backup or key set. Earlier points in time that \
            depend on a superseded object may no longer be restorable.
            """,
            """
            Run `warbler backup status` to follow the repair, and check the storage of the \
            target. If the damage recurs, add another target with `warbler backup start TARGET`.
            """
        ),
        Entry(
            .backupDrill,
            "A restore drill failed",
            """
            A restore drill is a test restore of a backup. The drill found that the backup is \
            unreadable, corrupt or incomplete, or that it differs from the data on the server. \
            The message gives the reason. A real restore from this backup would probably fail \
            too.
            """,
            """
            Run `warbler backup status` for details, and check the storage of the target. If the \
            target was only unreachable, run `warbler backup drill` again. The server repairs \
            damaged files by itself, and then repeats the drill. If the drill still fails, start a \
            new backup with `warbler backup start NEW-TARGET`, and test it with \
            `warbler backup drill NEW-TARGET`. Keep the old backup, because it may still restore \
            to an earlier time. See `warbler guide BackUp#check-backups`.
            """
        ),
        Entry(
            .backupVersion,
            "The backup or snapshot is from an unsupported version",
            exit: 78,
            """
            The backup or snapshot was written by another version of Warbler, in a format that \
            this version does not support, for example after an upgrade was finalized. This \
            version cannot restore it, verify it or add data to it. The backup or snapshot was \
            not changed.
            """,
            """
            To restore or verify the data, use the version of Warbler that wrote it. To back up \
            this server, run `warbler backup start TARGET` with an empty target. See \
            `warbler guide Upgrade`.
            """
        ),
        Entry(
            .importRefused,
            "The import cannot start",
            """
            The archive is invalid or belongs to another server, or the target is not a new server. \
            An import needs a single node without accounts and backups. Nothing was changed.
            """,
            "Correct the problem that the message names, and repeat the command."
        ),
        Entry(
            .importIncomplete,
            "An import is running or has failed",
            """
            The server contains only a part of the imported data. It answers clients with status \
            503, so that they stay signed in, and it refuses all commands that change data.
            """,
            """
            If `warbler import` is still running, wait for it. A failed import cannot be resumed. \
            Copy the configuration file, run `warbler setup --uninstall --purge`, set the server \
            up again, and repeat the import.
            """
        ),
        Entry(
            .snapshotWrite,
            "The snapshot cannot be written",
            """
            The output file already exists, or its directory is missing, full or not writable. \
            The user who runs the command needs write permission. The snapshot is written to \
            FILE.part and renamed when it is complete. FILE.part remains only if the command is \
            killed, and must then be removed.
            """,
            """
            Run `warbler snapshot export FILE` with a new file name, in a directory that has \
            enough space and that you can write to.
            """
        ),
        Entry(
            .snapshotBehind,
            "This node is not up to date",
            """
            A snapshot must contain every acknowledged write. This node may lack recent log \
            entries and cannot fetch them from the other nodes. `warbler rebuild` and restore \
            drills report this code if the node is too far behind to compare a partition.
            """,
            """
            Run `warbler snapshot export FILE` on another node. To find out why this node is \
            behind, run `warbler cluster status`. Repeat a check when the node is running and has \
            caught up.
            """
        ),
        Entry(
            .snapshotRead,
            "The snapshot or backup cannot be read",
            exit: 78,
            """
            The snapshot file or backup target is missing, unreachable, truncated or corrupt, or \
            it is not a Warbler backup. The message gives the reason.
            """,
            """
            If the backup has moved, specify its location: \
            `warbler restore RECOVERY-FILE --from SOURCE`. Check a snapshot with \
            `warbler snapshot check FILE`, or a backup with `warbler backup verify`. If it is \
            corrupt, use another copy. If the message lists lost data, `--accept-loss` restores \
            the remaining data. See `warbler guide Restore#restore-a-damaged-backup`.
            """
        ),
        Entry(
            .snapshotKey,
            "The recovery key is missing or does not match",
            exit: 78,
            """
            The recovery file cannot be read or contains no recovery key, or the snapshot or \
            backup was encrypted for another recovery key. In the last case, the message shows \
            the fingerprint of the required key.
            """,
            """
            Use the recovery file that `warbler backup start` or `warbler snapshot export` \
            created; its default name is warbler-recovery.txt. If you have the key on paper, type \
            its 14 groups of four characters into a text file, and give the location of the backup \
            with `--from`. Case and spaces in the key are ignored. A backup cannot be decrypted \
            without its recovery key.
            """
        ),
        Entry(
            .restoreTime,
            "The requested restore time is invalid",
            exit: 64,
            """
            The time has the wrong format, is before the creation of the server, or is after the \
            last write in the backup. This code is also reported if `--restore-keys-as-of` is \
            used with a snapshot file, which does not support that option, or if `--discard` \
            matches no change after the time.
            """,
            """
            Give the time in UTC, for example `--to '2026-12-24 17:30'`. `warbler backup verify` \
            shows the latest time that can be restored. To restore to the latest time, omit \
            `--to`. See `warbler guide Restore#restore-to-a-point-in-time`.
            """
        ),
        Entry(
            .restoreData,
            "The data directory for the restore is not empty",
            exit: 78,
            """
            A backup can be restored only into an empty data directory, so that a restore never \
            overwrites existing data. No data was changed.
            """,
            """
            If the directory contains a restore that has just completed, start the node with \
            `warbler setup`. Otherwise, restore into another directory with \
            `warbler restore RECOVERY-FILE --data NEW-DIR`. If you no longer need the \
            existing data, configuration and root key, you can delete them with \
            `warbler setup --uninstall --purge`.
            """
        ),
        Entry(
            .restoreInterrupted,
            "A restore was interrupted",
            exit: 78,
            "The data directory contains only part of a backup, so the node cannot start.",
            """
            Run the same `warbler restore RECOVERY-FILE` command again. It deletes the \
            partially restored data, but reuses the downloads that are complete.
            """
        ),
    ]
}
