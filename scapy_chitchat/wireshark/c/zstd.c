/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Decompresses a block exactly as a node does: with a single call to libzstd, into at most 65,535 bytes.
 *
 * Wireshark's own function (4.4 and newer) won't do. It accepts unfinished and oversized frames, which a node drops,
 * and it fails on some that a node accepts.
 */

#include <zstd.h>

/* Whether the data contains the magic number of zstd before 0.8. Nodes can read that format, but our libzstd may
 * not. */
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
    static ZSTD_DCtx *context; /* reused, because creating one costs more than using it */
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
