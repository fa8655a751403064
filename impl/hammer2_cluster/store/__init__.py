"""A replicated file store that runs on the reference in ``original``. Start with ``api``."""
