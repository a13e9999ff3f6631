/* Makes a statically linked glibc ignore /etc/nsswitch.conf.
 *
 * That file can name modules such as `systemd` or `mdns4`, which glibc loads with dlopen. They
 * belong to the glibc of the running system, and can crash a program that contains another version.
 * Only `files` and `dns` are built in. */

#include <nss.h>

#if !__GLIBC_PREREQ(2, 34)
#error "build the packages with glibc 2.34 or newer: older versions load every NSS module with dlopen"
#endif

__attribute__((constructor)) static void use_built_in_modules(void) {
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("initgroups", "files");
    __nss_configure_lookup("services", "files");
}
