/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * A compressed block as a node reads it: one call of libzstd's, into no more than 65,535 bytes. Wireshark's own function
 * (4.4 and newer) takes what a node refuses, a frame without its end or of megabytes, and refuses what a node takes.
 */

#include <zstd.h>

/* Whether there is a frame of zstd before 0.8, which a node reads, and libzstd where it was built to. */
static bool has_legacy_frame(text_t compressed)
{
    for (unsigned at = 0; at + 4 <= compressed.size; at++) {
        const uint8_t *magic = compressed.bytes + at;
        if (magic[1] == 0xB5 && magic[2] == 0x2F && magic[3] == 0xFD
            && (magic[0] == 0x1E || (magic[0] >= 0x22 && magic[0] <= 0x27)))
            return true;
    }
    return false;
}

static int decompress(text_t compressed, uint8_t *into, unsigned capacity, decompress_error_t *failure)
{
    static ZSTD_DCtx *context; /* kept: to make one costs more than to use it */
    if (!context)
        context = ZSTD_createDCtx();
    const size_t size = ZSTD_decompressDCtx(context, into, capacity, compressed.bytes, compressed.size);
    if (ZSTD_isError(size)) {
        failure->why = ZSTD_getErrorName(size);
        if (has_legacy_frame(compressed))
            failure->code = CODE_LEGACY_ZSTD;
        return -1;
    }
    return (int)size;
}
