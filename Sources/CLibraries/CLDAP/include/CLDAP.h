// Wrappers for the parts of Debian's libldap that Swift cannot call directly.
#ifndef WARBLER_CLDAP_H
#define WARBLER_CLDAP_H
#include <openldap.h>
#include <stddef.h>

// Creates an LDAP handle that takes ownership of a connected socket. Nothing is sent yet. `url`
// names the host that the certificate must match. `answer_max` is the maximum size of a response
// message in bytes. Returns LDAP_PARAM_ERROR if the CA file cannot be used.
int warbler_ldap_open(int descriptor, const char *url, const char *ca_file, size_t answer_max, LDAP **handle);

// Performs a simple bind. Returns the LDAP server's result code.
int warbler_ldap_bind(LDAP *handle, const char *name, const char *password, size_t password_count);

// Swift cannot import the macro.
enum { warbler_ldap_subtree = LDAP_SCOPE_SUBTREE };

#endif
