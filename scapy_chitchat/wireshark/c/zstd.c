/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Decompresses a block exactly as a node does: with a single call to libzstd, into at most 65,535 bytes.
 *
 * Wireshark's own function (4.4 and newer) won't do. It accepts unfinished and oversized frames, which a node drops,
 * and it fails on some that a node accepts.
 */

#include <zstd.h>

/* Whether the data contains one of the magic numbers of zstd 0.1 to 0.7. Nodes can read all of those formats, but our
 * libzstd may not. */
static bool has_legacy_frame(text_t compressed)
{
    for (unsigned at = 0; at + 4 <= compressed.size; at++) {
        const uint8_t *magic = compressed.bytes + at;
        const bool is_0_1 = memcmp(magic, "\xFD\x2F\xB5\x1E", 4) == 0; /* the only one that is big-endian */
        const bool is_0_2_to_0_7 = magic[0] >= 0x22 && magic[0] <= 0x27 && memcmp(magic + 1, "\xB5\x2F\xFD", 3) == 0;
        if (is_0_1 || is_0_2_to_0_7)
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
