# SPDX-License-Identifier: GPL-2.0-or-later
"""The two searches of a campaign. Both follow its plan (plan.py), and save what they find in finding_store.py.

Read batch_sender.py first: it tests chitchat itself, with cases from batches.py. key_search.py tests the application:
key_learner.py learns its keys, key_schedule.py chooses members, members.py makes their messages, and member_player.py
sends them. After a failure, leads.py holds its suspects back, and culprits.py finds the member that is to blame, with
bisection.py. scheduler.py divides the time among these tasks.
"""
