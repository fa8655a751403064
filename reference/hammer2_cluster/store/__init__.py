"""A replicated file store on top of ``replication``: its API, its network and its service. Start with ``api``."""
