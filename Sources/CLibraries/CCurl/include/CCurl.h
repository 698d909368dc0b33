// SMTP submission with libcurl. Only one thread at a time may use a connection.
#ifndef WARBLER_CCURL_H
#define WARBLER_CCURL_H
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef struct WSMTPConnection WSMTPConnection;

/// The step of the SMTP session at which a transfer ended.
typedef enum {
    WSMTP_STEP_CONNECT,
    WSMTP_STEP_HELLO,
    WSMTP_STEP_AUTH,
    WSMTP_STEP_SENDER,
    WSMTP_STEP_RECIPIENT,
    WSMTP_STEP_DATA,
} WSMTPStep;

/// The result of a transfer.
typedef enum {
    WSMTP_SENT,
    WSMTP_CANCELLED,
    WSMTP_TIMED_OUT,
    WSMTP_UNKNOWN_HOST,
    WSMTP_UNREACHABLE,
    WSMTP_PROXY_FAILED,
    WSMTP_NO_STARTTLS,
    WSMTP_HANDSHAKE_FAILED,
    WSMTP_BAD_CA_FILE,
    WSMTP_UNTRUSTED,
    WSMTP_LOGIN_DENIED,
    WSMTP_FAILED,
} WSMTPResult;

/// Creates a connection, which opens on first use. Returns NULL if libcurl rejects an option.
/// `authority_file`, the credentials and the proxy's arguments may be NULL.
WSMTPConnection *WSMTP_create(const char *url, bool requires_tls, const char *authority_file,
                              const char *username, const char *password, const char *proxy_url,
                              const char *proxy_username, const char *proxy_password);

/// Sends a message with CRLF line endings, and blocks until the server has accepted it. It calls
/// `is_cancelled` at least once per second. After a failure, the caller must destroy the connection.
WSMTPResult WSMTP_send(WSMTPConnection *connection, const char *sender, const char *recipient,
                       const uint8_t *message, size_t count, bool (*is_cancelled)(void *),
                       void *context);

/// Returns the step at which the last transfer ended.
WSMTPStep WSMTP_step(const WSMTPConnection *connection);

/// Returns the first line of the negative reply to the last command, as printable ASCII, or "".
const char *WSMTP_reply(const WSMTPConnection *connection);

/// Closes the connection without waiting for the server.
void WSMTP_destroy(WSMTPConnection *connection);
#endif
