# SPDX-License-Identifier: GPL-2.0-or-later
"""The two searches of a campaign: one for the bugs of the application, and one for those of chitchat itself.

Read this example first. A node has the keys slots=4 and zone=north, and divides by the slots of each live member.

1. key_learner.py reads both keys from the node. strategies/keys.py makes some sixty *deviations* of them. A deviation
   is the one thing in which a member differs from a real one: slots=0, no zone, a restart. A *plain* member has none.
2. key_schedule.py chooses the deviations of the first test, and members.py makes a member for each.
3. member_player.py sends all members through the steps of a life: they join, become live, change a key, and die. After
   each step, it waits for the application. The node panics as soon as they are live.
4. finding_store.py saves the whole test at once, as a finding whose cause is unknown.
5. That panic would end every further test, so open_failures.py holds its *suspects* back. It does so by *field*: a
   key, a field of a JSON value, or a kind of life. The members with a wrong zone pass alone, so that field is freed.
6. culprits.py narrows the suspects down to the *culprit*, with bisection.py: slots=0. That member alone makes a fresh
   node panic again, and the *control* passes: a test with only plain members. So the finding gets its cause: a member
   joins with the key "slots" = "0". If the run ends before, stored_cases.py does this step for ``fuzz minimize``.
7. key_schedule.py puts off similar deviations, such as slots=-1. The others go on to tests with longer waits.

key_search.py offers these steps as tasks, and scheduler.py decides which one runs next.

batch_sender.py tests chitchat itself, with cases from batches.py. Both searches follow the campaign's plan.py.
"""
