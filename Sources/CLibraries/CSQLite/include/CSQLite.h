// SQLite, and the calls that Swift cannot import. Only warbler-convert links it.
#ifndef WARBLER_CSQLITE_H
#define WARBLER_CSQLITE_H
#include <sqlite3.h>

// Prevents the connection from merging and deleting the write-ahead log when it closes.
int warbler_sqlite_keep_log(sqlite3 *connection);

// Binds a copy of `text` to the first parameter.
int warbler_sqlite_bind(sqlite3_stmt *statement, const char *text);
#endif
