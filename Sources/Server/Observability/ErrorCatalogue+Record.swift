extension ErrorCatalogue {
    /// The record of logins and privileged acts.
    static let record: [Entry] = [
        Entry(
            "E-AUDIT-BENT",
            "The record is not what it was",
            "The server shows a record that does not follow from one it has signed. Somebody with its keys changed it; or "
                + "it was restored from a backup that lacked the last lines; or another server has this address now.",
            "Keep the witness's folder. `warbler audit export DIR` and `warbler audit verify DIR --witness FOLDER` name "
                + "the first line that differs. Once that is explained, move the folder away: the witness begins anew."
        ),
        Entry(
            "E-AUDIT-WAITS",
            "Lines cannot be written into the record",
            "The audit partition has no leader, is out of service, or the disk is full. What cannot be recorded is not done; "
                + "lines of starts and failed logins wait.",
            "`warbler cluster status` and `warbler status` say which it is. Lines that wait are written by themselves."
        ),
        Entry(
            "E-AUDIT-SYSLOG",
            "The syslog receiver does not get the record",
            "It cannot be reached, or one side does not believe the other's certificate. Nothing is lost, and nobody waits.",
            "See to the receiver and to the settings `audit.syslog_…`. `warbler audit status` says how far it has come."
        ),
    ]
}
