"""A replicated file store that runs on the port in ``original``. Start with ``api``."""
