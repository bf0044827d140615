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

/* Whether a request and its response are shown as a pair. In a capture that lacks messages, only heartbeats can prove a late
 * one. Either may be NULL. */
static bool are_linked(const exchange_t *request, const exchange_t *response)
{
    if (!request || !response)
        return false;
    return seconds_between(&request->time, &response->time) <= late_after() || !response->is_guessed || !lacks_request_of;
}

/* The seconds between a request and its response if that is late; otherwise 0. */
static double lateness(const exchange_t *request, const exchange_t *response)
{
    const double seconds = are_linked(request, response) ? seconds_between(&request->time, &response->time) : 0;
    return seconds > late_after() ? seconds : 0;
}

/* The answer which shows that the capture may lack the response to a request, or NULL. Chance explains no long silence. */
static const exchange_t *proof_of_lack(const exchange_t *request)
{
    if (request->to->lacks_request_of)
        return request->to->lacks_request_of;
    return request->silent_since ? NULL : lacks_request_of;
}

/* The finding about a request, or NO_TROUBLE: outcome() and verdict() of the Lua dissector in one. */
static code_t verdict(const exchange_t *request, bool is_visited)
{
    const exchange_t *original = request->original;
    if (lateness(request, request->response) > 0)
        return CODE_LATE_RESPONSE;
    if (request->sign && !request->response && !(original && original->response))
        return CODE_RESPONSE_NOT_CAPTURED;
    if (request->may_be_answered || (original && !is_same_link(original, request)))
        return NO_TROUBLE;
    const double waited = seconds_between(&request->time, &last_message->time);
    if (waited > late_after() || waited < -late_after() || (is_visited && request->silent_since)) {
        if (proof_of_lack(request))
            return CODE_RESPONSE_NOT_CAPTURED;
        return begins_after(request->to->generations, request->frame) ? CODE_NOT_YET_SEEN : CODE_NO_RESPONSE;
    }
    return request->silent_since && !proof_of_lack(request) ? CODE_DESTINATION_SILENT : NO_TROUBLE;
}
