#include "CCurl.h"

#include <curl/curl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

// The time limits of the steps. A server may scan a message before it replies, and a client that
// gives up at that point sends the message twice.
enum { CONNECT_SECONDS = 15, COMMAND_SECONDS = 30, DATA_SECONDS = 120 };

struct WSMTPConnection {
    CURL *curl;
    bool uses_proxy;
    // The state of the current transfer.
    struct transfer {
        const uint8_t *unsent;
        size_t unsent_count;
        bool (*is_cancelled)(void *);
        void *context;
        WSMTPStep step;
        time_t deadline;
        bool has_quit;
        char reply[300];
    } transfer;
};

static time_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec;
}

static bool starts_with(const char *line, size_t count, const char *prefix) {
    return count >= strlen(prefix) && memcmp(line, prefix, strlen(prefix)) == 0;
}

// Follows the session, because libcurl returns the same error for a refused sender and a refused
// recipient. The outgoing lines contain the password, so they are never stored.
static int observe(CURL *curl, curl_infotype type, char *line, size_t count, void *state) {
    static const char *const commands[] = {
        [WSMTP_STEP_HELLO] = "EHLO ",     [WSMTP_STEP_AUTH] = "AUTH ",  [WSMTP_STEP_SENDER] = "MAIL ",
        [WSMTP_STEP_RECIPIENT] = "RCPT ", [WSMTP_STEP_DATA] = "DATA\r",
    };
    (void)curl;
    struct transfer *transfer = state;
    if (type == CURLINFO_HEADER_OUT) {
        transfer->has_quit = starts_with(line, count, "QUIT\r");
        for (WSMTPStep step = WSMTP_STEP_HELLO; step <= WSMTP_STEP_DATA; step++) {
            if (!starts_with(line, count, commands[step])) continue;
            transfer->step = step;
            transfer->deadline = now() + (step == WSMTP_STEP_DATA ? DATA_SECONDS : COMMAND_SECONDS);
            transfer->reply[0] = 0;
        }
    } else if (type == CURLINFO_HEADER_IN && !transfer->has_quit && transfer->reply[0] == 0 &&
               count > 3 && (line[0] == '4' || line[0] == '5')) {
        size_t length = 0;
        for (size_t i = 0; i < count && length + 1 < sizeof transfer->reply; i++) {
            if (line[i] >= ' ' && line[i] <= '~') transfer->reply[length++] = line[i];
        }
        transfer->reply[length] = 0;
    }
    return 0;
}

static size_t read_message(char *buffer, size_t size, size_t items, void *state) {
    struct transfer *transfer = state;
    size_t count = size * items < transfer->unsent_count ? size * items : transfer->unsent_count;
    memcpy(buffer, transfer->unsent, count);
    transfer->unsent += count;
    transfer->unsent_count -= count;
    return count;
}

static int should_abort(void *state, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d) {
    (void)a, (void)b, (void)c, (void)d;
    struct transfer *transfer = state;
    return now() >= transfer->deadline || transfer->is_cancelled(transfer->context);
}

// A child process must not inherit an authenticated connection.
static curl_socket_t open_socket(void *state, curlsocktype purpose, struct curl_sockaddr *address) {
    (void)state, (void)purpose;
    return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

static void initialize(void) { curl_global_init(CURL_GLOBAL_DEFAULT); }

#define SET(option, value) (curl_easy_setopt(connection->curl, CURLOPT_##option, value) == CURLE_OK)

WSMTPConnection *WSMTP_create(const char *url, bool requires_tls, const char *authority_file,
                              const char *username, const char *password, const char *proxy_url,
                              const char *proxy_username, const char *proxy_password) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, initialize);
    WSMTPConnection *connection = calloc(1, sizeof *connection);
    if (connection == NULL) return NULL;
    connection->curl = curl_easy_init();
    connection->uses_proxy = proxy_url != NULL;
    void *transfer = &connection->transfer;
    bool is_ready =
        SET(URL, url) && SET(PROTOCOLS_STR, "smtp,smtps") && SET(NOSIGNAL, 1L) &&
        SET(USE_SSL, (long)(requires_tls ? CURLUSESSL_ALL : CURLUSESSL_NONE)) &&
        SET(SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2) &&
        (authority_file == NULL || (SET(CAINFO, authority_file) && SET(CAPATH, NULL))) &&
        SET(USERNAME, username) && SET(PASSWORD, password) &&
        SET(LOGIN_OPTIONS, "AUTH=PLAIN;AUTH=LOGIN") &&
        // The empty strings override the proxy variables of the environment.
        SET(PROXY, proxy_url ? proxy_url : "") && SET(NOPROXY, "") && SET(HTTPPROXYTUNNEL, 1L) &&
        SET(PROXYUSERNAME, proxy_username) && SET(PROXYPASSWORD, proxy_password) &&
        SET(OPENSOCKETFUNCTION, open_socket) &&
        SET(UPLOAD, 1L) && SET(READFUNCTION, read_message) && SET(READDATA, transfer) &&
        SET(DEBUGFUNCTION, observe) && SET(DEBUGDATA, transfer) && SET(VERBOSE, 1L) &&
        SET(XFERINFOFUNCTION, should_abort) && SET(XFERINFODATA, transfer) && SET(NOPROGRESS, 0L);
    if (is_ready) return connection;
    WSMTP_destroy(connection);
    return NULL;
}

static WSMTPResult result_of(WSMTPConnection *connection, CURLcode code) {
    struct transfer *transfer = &connection->transfer;
    if (code == CURLE_OK) return WSMTP_SENT;
    if (code == CURLE_ABORTED_BY_CALLBACK && now() < transfer->deadline) return WSMTP_CANCELLED;
    if (connection->uses_proxy && transfer->step == WSMTP_STEP_CONNECT) {
        long status = 0;
        curl_easy_getinfo(connection->curl, CURLINFO_HTTP_CONNECTCODE, &status);
        if (status / 100 != 2) return WSMTP_PROXY_FAILED;
    }
    switch (code) {
    case CURLE_ABORTED_BY_CALLBACK:
    case CURLE_OPERATION_TIMEDOUT: return WSMTP_TIMED_OUT;
    case CURLE_COULDNT_RESOLVE_HOST: return WSMTP_UNKNOWN_HOST;
    case CURLE_COULDNT_CONNECT: return WSMTP_UNREACHABLE;
    case CURLE_USE_SSL_FAILED: return WSMTP_NO_STARTTLS;
    case CURLE_SSL_CONNECT_ERROR: return WSMTP_HANDSHAKE_FAILED;
    case CURLE_SSL_CACERT_BADFILE: return WSMTP_BAD_CA_FILE;
    case CURLE_PEER_FAILED_VERIFICATION: return WSMTP_UNTRUSTED;
    case CURLE_LOGIN_DENIED: return WSMTP_LOGIN_DENIED;
    default: return WSMTP_FAILED;
    }
}

WSMTPResult WSMTP_send(WSMTPConnection *connection, const char *sender, const char *recipient,
                       const uint8_t *message, size_t count, bool (*is_cancelled)(void *),
                       void *context) {
    connection->transfer = (struct transfer){
        .unsent = message,
        .unsent_count = count,
        .is_cancelled = is_cancelled,
        .context = context,
        .deadline = now() + CONNECT_SECONDS,
    };
    struct curl_slist recipients = {.data = (char *)recipient};
    if (!SET(MAIL_FROM, sender) || !SET(MAIL_RCPT, &recipients)) return WSMTP_FAILED;
    CURLcode code = curl_easy_perform(connection->curl);
    WSMTPResult result = result_of(connection, code);
    // The recipients and the context are valid only during this call.
    (void)SET(MAIL_RCPT, NULL);
    connection->transfer.deadline = 0;
    return result;
}

WSMTPStep WSMTP_step(const WSMTPConnection *connection) { return connection->transfer.step; }

const char *WSMTP_reply(const WSMTPConnection *connection) { return connection->transfer.reply; }

void WSMTP_destroy(WSMTPConnection *connection) {
    // libcurl sends QUIT, and would wait two minutes for the reply of a server that hangs.
    curl_socket_t active = CURL_SOCKET_BAD;
    curl_easy_getinfo(connection->curl, CURLINFO_ACTIVESOCKET, &active);
    if (active != CURL_SOCKET_BAD) shutdown(active, SHUT_RD);
    curl_easy_cleanup(connection->curl);
    free(connection);
}
