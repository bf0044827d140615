/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Prints each argument that is not a valid display filter, or that compiles with a warning. These are the filters that
 * don't turn Wireshark's filter bar green. Wireshark's own dftest would do, but Debian doesn't ship it.
 */

#include <stdio.h>
#include <ws_version.h>
#include <epan/dfilter/dfilter.h>
#include <epan/epan.h>
#include <wiretap/wtap.h>
#include <wsutil/filesystem.h>
#include <wsutil/privileges.h>

#define SINCE(minor) (WIRESHARK_VERSION_MAJOR > 4 || WIRESHARK_VERSION_MINOR >= (minor))

int main(int count, char **arguments)
{
    init_process_policies();
#if SINCE(6)
    configuration_init("/usr/bin/tshark");
#else
    configuration_init("/usr/bin/tshark", NULL);
#endif
    wtap_init(TRUE);
    if (!epan_init(NULL, NULL, TRUE))
        return 1;
    for (int index = 1; index < count; index++) {
        dfilter_t *filter = NULL;
        gboolean is_green = dfilter_compile(arguments[index], &filter, NULL);
        GPtrArray *deprecated = is_green ? dfilter_deprecated_tokens(filter) : NULL;
#if SINCE(2)
        is_green = is_green && !dfilter_get_warnings(filter);
#endif
        if (!is_green || (deprecated && deprecated->len))
            puts(arguments[index]);
    }
    return 0;
}
