"""The models of the protocol, the store and upstream, and of the operations' votes. Uses only the standard library.

Start with ``replication.survival``. A ghost field exists only to state a property; no real machine stores it.
"""
