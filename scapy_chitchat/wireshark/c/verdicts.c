/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * What has become of each request, and whether its destination is to blame.
 */

static unsigned late_after_ms = @LATE_AFTER@; /* a preference */

static double late_after(void)
{
    return late_after_ms / 1000.0;
}

/* Counts a request. Gives the frame since which its destination is silent, or 0. One request may have been lost, and a new
 * generation is not to blame for the requests to an old one. */
static uint32_t count_unanswered(silence_t *silence, const exchange_t *request)
{
    if (silence->count == 0 || silence->first->generation != request->generation)
        *silence = (silence_t){ 0, request };
    silence->count++;
    const bool is_silent = silence->count > 2 && seconds_between(&silence->first->time, &request->time) > late_after();
    return is_silent ? silence->first->frame : 0;
}

/* Notes in the first pass whether the destination of a request is silent: to everybody, or to this sender. */
static void note_silence(exchange_t *request)
{
    if (request->original && is_same_link(request->original, request))
        request->silent_since = request->original->silent_since;
    if (request->original || request->may_be_answered)
        return;
    request->generation = request->to->generation;
    const uint32_t to_everybody = count_unanswered(&request->to->silence, request);
    const uint32_t to_sender = count_unanswered(&request->queue->silence, request);
    request->silent_since = to_everybody ? to_everybody : to_sender;
}

/* The seconds between a request and its response if that is late; otherwise, or if one of them is NULL, 0. */
static double lateness(const exchange_t *request, const exchange_t *response)
{
    const double seconds = request && response ? seconds_between(&request->time, &response->time) : 0;
    return seconds > late_after() ? seconds : 0;
}

/* The finding about a request, or NO_TROUBLE: outcome() and verdict() of the Lua dissector in one. */
static code_t verdict(const exchange_t *request, bool is_visited)
{
    if (lateness(request, request->response) > 0)
        return CODE_LATE_RESPONSE;
    const double waited = seconds_between(&request->time, &last_time);
    const bool is_over = waited > late_after() || waited < -late_after() || (is_visited && request->silent_since);
    const bool is_translated_copy = request->original && !is_same_link(request->original, request);
    if (is_over && !request->may_be_answered && !is_translated_copy) {
        const bool appears_later = begins_after(request->to->generations, request->frame);
        return !request->silent_since && appears_later ? CODE_NOT_YET_SEEN : CODE_NO_RESPONSE;
    }
    if (request->silent_since)
        return CODE_DESTINATION_SILENT;
    return request->sign && !request->response ? CODE_RESPONSE_NOT_CAPTURED : NO_TROUBLE;
}
