/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Prints each argument that is not a valid display filter, or that compiles with a warning. These are the filters that
 * don't turn Wireshark's filter bar green. Wireshark's own dftest would do, but Debian doesn't ship it.
 * Define TSHARK as the path of tshark, which is how the library finds its plugins and data.
 */

#include <stdio.h>
#include <ws_version.h>
#include <epan/dfilter/dfilter.h>
#include <epan/epan.h>
#include <epan/register.h>
#include <wiretap/wtap.h>
#include <wsutil/filesystem.h>
#include <wsutil/privileges.h>

#define SINCE(minor) (WIRESHARK_VERSION_MAJOR > 4 || WIRESHARK_VERSION_MINOR >= (minor))

int main(int count, char **arguments)
{
    init_process_policies();
#if WIRESHARK_VERSION_MAJOR >= 5
    epan_app_data_t application = {
        .env_var_prefix = "WIRESHARK",
        .register_func = register_all_protocols,
        .handoff_func = register_all_protocol_handoffs,
    };
    configuration_init(TSHARK, "wireshark");
    wtap_init(TRUE, application.env_var_prefix, NULL, 0);
    if (!epan_init(NULL, NULL, TRUE, &application))
        return 1;
#else
#if SINCE(6)
    configuration_init(TSHARK);
#else
    configuration_init(TSHARK, NULL);
#endif
    wtap_init(TRUE);
    if (!epan_init(NULL, NULL, TRUE))
        return 1;
#endif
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
