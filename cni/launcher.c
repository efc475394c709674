// Runs one of the image's reference plugins (loopback, portmap, ...) on a node, whichever C library the node has. They are linked against the
// image's glibc, so plugins.py installs them with that glibc in a hidden folder, and a copy of this static program under each name.
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define BUNDLE ".kube-ovn-plugins" // plugins.py recognizes copies of this program by this text

int main(void) {
    static char self[PATH_MAX], bundle[2 * PATH_MAX], loader[3 * PATH_MAX], plugin[3 * PATH_MAX];
    char *name = readlink("/proc/self/exe", self, sizeof self - 1) > 0 ? strrchr(self, '/') : NULL;
    if (!name) {
        perror("/proc/self/exe");
        return 127;
    }
    *name++ = '\0';
    snprintf(bundle, sizeof bundle, "%s/" BUNDLE, self);
    snprintf(loader, sizeof loader, "%s/ld.so", bundle);
    snprintf(plugin, sizeof plugin, "%s/%s", bundle, name);
    execl(loader, loader, "--inhibit-cache", "--library-path", bundle, plugin, (char *)NULL); // CNI plugins have no arguments
    fprintf(stderr, "%s: cannot run %s: %s\n", name, loader, strerror(errno));
    return 127;
}
