#include "CSQLite.h"

int warbler_sqlite_keep_log(sqlite3 *connection) {
    return sqlite3_db_config(connection, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, (int *)0);
}

int warbler_sqlite_bind(sqlite3_stmt *statement, const char *text) {
    return sqlite3_bind_text(statement, 1, text, -1, SQLITE_TRANSIENT);
}
