/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * What the rest is written with: Wireshark's headers, what differs between 4.0 and 4.6, and the type of a text.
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

/* The type of a truth value that Wireshark hands over: GLib's to 4.2, C's from 4.4 on. */
#if SINCE(4, 4)
typedef bool ws_bool_t;
#else
typedef gboolean ws_bool_t;
#endif

/* Bytes of a message, or of what its blocks hold. */
typedef struct {
    const uint8_t *bytes;
    unsigned size;
} text_t;
