"""The specification of commit, failure and resync. Start with ``survival``, which ``protocol`` refines."""
