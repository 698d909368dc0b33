// The PostgreSQL client library libpq. Only warbler-convert links it.
#ifndef WARBLER_CPOSTGRES_H
#define WARBLER_CPOSTGRES_H
#if __has_include(<postgresql/libpq-fe.h>)
#include <postgresql/libpq-fe.h>
#else
#include <libpq-fe.h>
#endif
#endif
