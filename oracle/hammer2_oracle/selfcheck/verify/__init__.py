"""``hammer2-cluster verify``: the verification steps, running them, and reporting and storing their results."""
