# SPDX-License-Identifier: GPL-2.0-or-later
"""The two searches of a campaign: one for bugs in chitchat itself, and one for bugs in the application on top of it.

The first is simple. batch_sender.py sends batches of generated cases (batches.py), and checks after each batch that the
node is still healthy. Both searches follow the campaign's plan.py, and report to finding_store.py.

live_test_runner.py and shared_node.py aren't part of a campaign. They test a replay's members with the same building
blocks. The rest of this package is the second search, known to users as the ``keys`` strategy.

The problem
-----------

An application reads the keys of the other cluster members, and tends to trust them. We look for members that make it
fail. But it only sees a member after a gossip round, and may only look every few seconds, so trying one member at a
time would take hours. Instead, we send hundreds at once. That leaves three problems: a failure doesn't tell us which
member caused it, the first bug to strike hides all the others, and an application may only read one of the members.

Terms
-----

- A *deviation* is the one way in which a fake member differs from a real one: slots=0, a missing key, a restart. Each
  member has just one, so the code often uses a deviation to stand for its member. A *plain* member has none.
- A *test* takes many members through the *steps* of a life cycle together: joining, living, changing a key and dying.
  After each step, it *waits* for the application to react. A failure's *lag* is how far into that wait it appeared.
- A *failure* is a crash, a hang, a failing user check, or excessive CPU or memory use. Failures that look the same,
  such as panics on the same line, form a *group*. A *finding* is what we report for a group. It includes a *case*: the
  messages that reproduce it.
- The *culprit* is the member that causes a failure. A *control* is a test with only plain members.

An example
----------

A node has the keys slots=4 and zone=north, and divides by the slots of each live member.

1. key_learner.py reads both keys from the node, and strategies/real_keys.py derives some sixty deviations from them.
2. key_schedule.py picks the deviations for the first test, and members.py creates a member for each one.
3. member_player.py runs the test. The node panics as soon as the members are live.
4. tester.py immediately saves the whole test as a finding, with an unknown cause.
5. That panic would end every later test too, so open_failures.py holds the suspects back. The members with a wrong
   zone then pass a test on their own, so they are released, and the search for other bugs can continue.
6. culprits.py narrows the remaining suspects down to slots=0. That member alone makes a fresh node panic, and the
   control passes, so the finding gets its cause: a member joins with the key "slots" = "0". If the campaign ends
   before this step, ``fuzz minimize`` can do it later with stored_cases.py.
7. key_schedule.py defers similar deviations, such as slots=-1. The others go on to tests with longer waits.

Read key_search.py first, which offers these steps as tasks. scheduler.py decides which task runs next.
"""
