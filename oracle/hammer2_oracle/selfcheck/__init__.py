"""The checks of this project itself: the verification steps, the ledger of claims and fuzzing."""
