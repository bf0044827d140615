/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Wireshark's headers, and the differences between Wireshark 4.0 and 4.6.
 */

#include <wireshark.h>

#include <epan/conversation.h>
#include <epan/expert.h>
#include <epan/packet.h>
#include <epan/to_str.h>
#include <epan/unit_strings.h>
#include <epan/prefs.h>
#include <epan/proto_data.h>
#include <epan/range.h>
#include <epan/to_str.h>

#define SINCE(major, minor) \
    (WIRESHARK_VERSION_MAJOR > (major) || (WIRESHARK_VERSION_MAJOR == (major) && WIRESHARK_VERSION_MINOR >= (minor)))

/* The boolean type in Wireshark's API, which changed in 4.4. */
#if SINCE(4, 4)
typedef bool ws_bool_t;
#else
typedef gboolean ws_bool_t;
#endif

/* A byte string that points into someone else's buffer. It isn't NUL-terminated, and may not be valid UTF-8. */
typedef struct {
    const uint8_t *bytes;
    unsigned size;
} text_t;
