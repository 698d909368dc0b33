#include "CLDAP.h"

#include <sys/time.h>

// Sets every relevant option explicitly. ldap.conf and the environment are meant for interactive
// tools and must not affect the server.
static int set_options(LDAP *handle, const char *ca_file, size_t answer_max) {
    const int version = LDAP_VERSION3, no_alias = LDAP_DEREF_NEVER, unlimited = LDAP_NO_LIMIT;
    const int demand = LDAP_OPT_X_TLS_DEMAND, min_tls = LDAP_OPT_X_TLS_PROTOCOL_TLS1_2;
    const struct timeval no_timeout = {-1, 0};
    Sockbuf *buffer = NULL;
    ber_len_t incoming_max = answer_max;
    return ldap_set_option(handle, LDAP_OPT_PROTOCOL_VERSION, &version) == LDAP_OPT_SUCCESS &&
           ldap_set_option(handle, LDAP_OPT_REFERRALS, LDAP_OPT_OFF) == LDAP_OPT_SUCCESS &&
           ldap_set_option(handle, LDAP_OPT_RESTART, LDAP_OPT_ON) == LDAP_OPT_SUCCESS &&
           ldap_set_option(handle, LDAP_OPT_DEREF, &no_alias) == LDAP_OPT_SUCCESS &&
           ldap_set_option(handle, LDAP_OPT_SIZELIMIT, &unlimited) == LDAP_OPT_SUCCESS &&
           ldap_set_option(handle, LDAP_OPT_TIMELIMIT, &unlimited) == LDAP_OPT_SUCCESS &&
           // With a network timeout, the TLS handshake busy-loops while the peer is silent.
           ldap_set_option(handle, LDAP_OPT_NETWORK_TIMEOUT, &no_timeout) == LDAP_OPT_SUCCESS &&
           ldap_set_option(handle, LDAP_OPT_TIMEOUT, &no_timeout) == LDAP_OPT_SUCCESS &&
           ldap_set_option(handle, LDAP_OPT_X_TLS_REQUIRE_CERT, &demand) == LDAP_OPT_SUCCESS &&
           ldap_set_option(handle, LDAP_OPT_X_TLS_PROTOCOL_MIN, &min_tls) == LDAP_OPT_SUCCESS &&
           ldap_set_option(handle, LDAP_OPT_X_TLS_CACERTDIR, NULL) == LDAP_OPT_SUCCESS &&
           ldap_set_option(handle, LDAP_OPT_X_TLS_CACERTFILE, ca_file) == LDAP_OPT_SUCCESS &&
           ldap_get_option(handle, LDAP_OPT_SOCKBUF, &buffer) == LDAP_OPT_SUCCESS &&
           ber_sockbuf_ctrl(buffer, LBER_SB_OPT_SET_MAX_INCOMING, &incoming_max) == 1;
}

int warbler_ldap_open(int descriptor, const char *url, const char *ca_file, size_t answer_max,
                      LDAP **handle) {
    const int client = 0;
    int result = ldap_init_fd(descriptor, LDAP_PROTO_TCP, url, handle);
    if (result != LDAP_SUCCESS) return result;
    if (!set_options(*handle, ca_file, answer_max))
        result = LDAP_LOCAL_ERROR;
    else if (ldap_set_option(*handle, LDAP_OPT_X_TLS_NEWCTX, &client) != LDAP_OPT_SUCCESS)
        result = LDAP_PARAM_ERROR;
    if (result != LDAP_SUCCESS) {
        ldap_unbind_ext(*handle, NULL, NULL);
        *handle = NULL;
    }
    return result;
}

int warbler_ldap_bind(LDAP *handle, const char *name, const char *password, size_t password_count) {
    struct berval secret = {password_count, (char *)password};
    return ldap_sasl_bind_s(handle, name, LDAP_SASL_SIMPLE, &secret, NULL, NULL, NULL);
}
