"""Every combination of conditions of three masters: no call loses data, and the advice in each error helps.

In reading order:

- ``states``: the conditions, their names, and the enumeration.
- ``disks``: three disks in memory, with the real store on them.
- ``building`` and ``blocks``: bring the disks into a state, and find the blocks to damage.
- ``sight``: what the store and ``rescue`` can read.
- ``ledger``: what was acknowledged, and which losses a change excuses.
- ``advice``: the table from the words of an error to an action.
- ``calls`` and ``steps``: the calls, and the judgment of each one.
- ``trial``: try each call in a state, and follow the advice.
"""
